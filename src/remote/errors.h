// The causes of an S3Client's errors that share their code with others.
//
// An Error has only a code and a message, so the clients build those messages from the phrases here.
#pragma once

#include "base/status.h"

namespace cairn::remote {

inline constexpr char kMissingBucketText[] = "the bucket does not exist";
inline constexpr char kClockSkewText[] = "the clocks of this machine and the server differ too much";

inline bool is_missing_bucket(const Error& error) {
  return error.code() == Errc::unavailable && error.message().contains(kMissingBucketText);
}

// A wrong clock also fails the authentication, but says nothing about the credentials.
inline bool are_credentials_refused(const Error& error) {
  return error.code() == Errc::unauthenticated && !error.message().contains(kClockSkewText);
}

}  // namespace cairn::remote
