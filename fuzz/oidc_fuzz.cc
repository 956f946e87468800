// Tokens, key sets and discovery documents.
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <string_view>

#include "base/assert.h"
#include "oidc/issuer.h"

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn::oidc;
  const std::string_view text(reinterpret_cast<const char*>(data), size);
  (void)Token::parse(text);
  if (const auto endpoints = Endpoints::parse(text, {.issuer = "https://id.test", .client_id = "cairn"}))
    ASSERT(endpoints->authorization.starts_with("https://"));

  // Mutations rarely get through Base64, so the input is also a token's header and its claims.
  const std::string part = to_base64url(std::as_bytes(std::span(data, size)));
  const auto token = Token::parse(part + "." + part + ".AAAA");
  const auto keys = KeySet::parse(text);
  if (!token) return 0;
  ASSERT(!token->subject.empty() && token->algorithm != "none");
  (void)token->check_time(0);
  (void)list_claim(token->claims, "realm.roles");
  if (keys) ASSERT(!keys->has_signed(*token));
  return 0;
}
