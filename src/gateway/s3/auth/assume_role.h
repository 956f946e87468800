// AssumeRole of AWS's Security Token Service, at "POST /". A role is a user: arn:aws:iam:::role/NAME.
#pragma once

#include <string>
#include <string_view>

#include "gateway/s3/call.h"

namespace cairn::s3 {

inline constexpr size_t kMaxStsBody = 16 * 1024;

// The body's parameters are in call.query.
Answer assume_role(Call& call);
std::string render_sts_error(const S3Error& error, std::string_view request_id);

}  // namespace cairn::s3
