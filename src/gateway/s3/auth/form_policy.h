// The policy of a browser's POST upload: what the signer allows the form's fields and its file to be.
// Reference: "POST Policy" of the Amazon S3 API.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "gateway/s3/error.h"

namespace cairn::s3 {

using FormFields = std::map<std::string, std::string>;  // names in lower case

struct SizeLimits {
  uint64_t min = 0;
  uint64_t max = UINT64_MAX;
};

// `policy`: the JSON. Every field but those of the signature must have a condition. Errors: InvalidPolicyDocument;
// AccessDenied, if it has expired or a condition doesn't hold.
S3Result<SizeLimits> check_form_policy(std::string_view policy, const FormFields& fields, int64_t now_unix_ns);

}  // namespace cairn::s3
