// AssumeRole of AWS's Security Token Service, at "POST /" or "GET /?Action=". A role is a user:
// arn:aws:iam:::role/NAME.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/call.h"

namespace cairn::s3 {

inline constexpr size_t kMaxStsBody = 16 * 1024;

// The body's parameters are in call.query.
Answer assume_role(Call& call);
// A new key with the request's duration and policy. `own`: the action's other parameters.
S3Result<SessionGrant> read_session_terms(const Call& call, std::initializer_list<std::string_view> own);
// Responds to the request's Action. `trust`: of the user, or 0 if it is the provider's own. `more`: XML of the result.
Answer send_provider_credentials(Call& call, SessionGrant grant, const object::User& user,
                                 const identity::Provider& provider, identity::Id trust, std::string more);
std::string render_sts_error(const S3Error& error, std::string_view request_id);

}  // namespace cairn::s3
