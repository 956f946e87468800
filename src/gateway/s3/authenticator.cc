#include "gateway/s3/authenticator.h"

#include <algorithm>
#include <array>

#include <fmt/format.h>
#include "base/hex.h"
#include "gateway/http/headers.h"
#include "gateway/s3/auth/credentials.h"
#include "gateway/s3/auth/sigv2.h"
#include "gateway/s3/list_parameters.h"

namespace cairn::s3 {
namespace {

constexpr std::array<std::string_view, 4> kPayloads = {
    "UNSIGNED-PAYLOAD",
    "STREAMING-UNSIGNED-PAYLOAD-TRAILER",
    "STREAMING-AWS4-HMAC-SHA256-PAYLOAD",
    "STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER",
};

}  // namespace

Answer Authenticator::authenticate(Call& call, const std::string* sts_body) {
  std::vector<std::string> names;  // what the views below point to
  names.reserve(call.request.headers().size());
  AuthRequest request{call.request.head().method_text, call.request.path(), call.request.query(), {}, &call.query};
  request.headers.reserve(call.request.headers().size());
  for (const auto& field : call.request.headers()) {
    names.push_back(http::to_lower(field.name));
    // The host that the bucket was taken from: an absolute target's, whatever the field beside it says.
    request.headers.emplace_back(names.back(), names.back() == "host" ? call.request.host() : field.value);
  }
  CO_TRY(auto authorization, parse_authorization(request));
  if (!authorization) {
    call.authorization.payload_hash = request.header("x-amz-content-sha256").value_or("UNSIGNED-PAYLOAD");
    co_return S3Result<void>();
  }
  if ((authorization->service == "sts") != (sts_body != nullptr)) {
    co_return S3Error(Code::AuthorizationHeaderMalformed,
                      "Sign AssumeRole for the service sts, and all other requests for s3.");
  }
  if (sts_body != nullptr) authorization->payload_hash = to_hex(sha256(*sts_body));

  std::string_view token =
      request.header("x-amz-security-token").value_or(parameter(call.query, "X-Amz-Security-Token"));
  if (token.empty()) token = parameter(call.query, "x-amz-security-token");
  CO_TRY(Credentials credentials, co_await find_credentials(call, authorization->access_key, token));
  CO_TRY(check_time(*authorization, call.now_unix_ns() / 1'000'000'000));
  if (authorization->version_2) {
    const bool by_host = bucket_of_host(call.request.host(), call.environment.settings.domains).has_value();
    CO_TRY(verify_version_2(credentials.secret, *authorization, request, by_host ? std::string_view(call.bucket) : ""));
  } else {
    call.signing_key = key_for(credentials.secret, *authorization);
    CO_TRY(verify(call.signing_key, *authorization, request, call.environment.settings.public_hosts));
  }
  CO_TRY(co_await sign_in(call, std::move(credentials)));
  if (std::ranges::count(kPayloads, authorization->payload_hash) == 0 && !is_hex_digest(authorization->payload_hash)) {
    co_return S3Error(
        Code::InvalidArgument,
        "x-amz-content-sha256 must be UNSIGNED-PAYLOAD, STREAMING-UNSIGNED-PAYLOAD-TRAILER, "
        "STREAMING-AWS4-HMAC-SHA256-PAYLOAD, STREAMING-AWS4-HMAC-SHA256-PAYLOAD-TRAILER or a valid sha256 "
        "value.");
  }
  call.authorization = *std::move(authorization);
  co_return S3Result<void>();
}

const Sha256& Authenticator::key_for(const std::string& secret, const Authorization& authorization) {
  std::string name =
      fmt::format("{}/{}/{}/{}", secret, authorization.date, authorization.region, authorization.service);
  const auto found = keys_.find(name);
  if (found != keys_.end()) return found->second;
  if (keys_.size() == kMaxKeys) keys_.clear();
  return keys_.emplace(std::move(name), s3::signing_key(secret, authorization)).first->second;
}

}  // namespace cairn::s3
