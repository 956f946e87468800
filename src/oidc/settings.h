// The settings of an OpenID Connect provider. identity::Provider stores them as JSON, with the admin API's names.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <string_view>

#include "base/status.h"

namespace cairn::oidc {

struct Settings {
  std::string issuer{};
  std::string client_id{};      // empty: nobody logs in, and only roles trust its tokens
  std::string client_secret{};  // empty: a public client
  std::string scopes = "openid profile email";
  std::string name_claim = "preferred_username";
  std::string groups_claim = "groups";  // empty: it has no groups
  std::string keys_url{};               // in place of the one from discovery
  std::string keys{};                   // a JWK set, for an issuer that can't be reached
  std::string ca_pem{};
  std::string proxy{};
  bool allow_anyone = false;  // also people who are in no linked group

  // Takes those members that are settings and not null. Errors: invalid_argument.
  Result<void> assign(const nlohmann::json& given);
  // Errors: invalid_argument.
  Result<void> check() const;
  // With the secrets.
  nlohmann::json members() const;
  // Errors: corrupt.
  static Result<Settings> decode(std::string_view stored);
};

// HTTPS, or HTTP to this machine.
bool is_protected_url(std::string_view url);
// No blanks, control characters or non-ASCII bytes.
bool is_visible_ascii(std::string_view text);

}  // namespace cairn::oidc
