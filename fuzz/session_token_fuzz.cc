// The tokens of temporary credentials. What a token claims must be what a token issued for those claims would claim.
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>

#include "base/assert.h"
#include "base/base64.h"
#include "gateway/s3/auth/credentials.h"

namespace {

using namespace cairn::s3;

void check_token(std::string_view token) {
  const auto grant = parse_session_token(token);
  if (!grant) return;
  const TemporaryCredentials issued = issue_credentials(*grant, "secret");
  const auto again = parse_session_token(issued.token);
  ASSERT(again.has_value());
  ASSERT(again->access_key == grant->access_key && again->parent_key == grant->parent_key);
  ASSERT(again->user == grant->user && again->user_id == grant->user_id);
  ASSERT(again->expires_unix_s == grant->expires_unix_s && again->policy == grant->policy);
  ASSERT(again->epoch == grant->epoch);
  ASSERT(issue_credentials(*grant, "another secret").token != issued.token);
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  check_token({reinterpret_cast<const char*>(data), size});
  // Mutations rarely get through base64, so the input is also tried as a token's content.
  check_token(cairn::to_base64(std::as_bytes(std::span(data, size))));
  return 0;
}
