// JSON Web Tokens (RFC 7519), and the JSON that providers send.
#pragma once

#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"

namespace cairn::oidc {

// Nothing of it is proven before KeySet::has_signed().
struct Token {
  std::string text{};
  std::string algorithm{};  // Invariant: an asymmetric one
  std::string key_id{};
  std::string issuer{};
  std::string subject{};  // Invariant: 1 to 512 printable bytes
  std::vector<std::string> audiences{};
  int64_t issued_unix_s = 0;
  int64_t starts_unix_s = 0;
  int64_t expires_unix_s = 0;
  nlohmann::json claims{};
  bool is_access_token = false;  // by the type in its header (RFC 9068)

  // Errors of both: unauthenticated.
  static Result<Token> parse(std::string_view compact);
  Result<void> check_time(int64_t now_unix_ns) const;
  bool is_for(std::string_view audience) const;
};

// Null unless the text is one.
nlohmann::json parse_object(std::string_view text);
// The member of this name, or else at this path with dots. Null: there is none.
const nlohmann::json* find_claim(const nlohmann::json& claims, std::string_view name);
// Empty unless that is a text.
std::string text_claim(const nlohmann::json& claims, std::string_view name);
// One text, or the texts of a list.
std::vector<std::string> list_claim(const nlohmann::json& claims, std::string_view name);
// The beginning of someone else's text, for a message.
std::string excerpt(std::string_view text);

std::string to_base64url(std::span<const std::byte> bytes);

}  // namespace cairn::oidc
