#include "oidc/token.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "access/strict_json.h"
#include "base/base64.h"
#include "base/printable.h"
#include "base/reason.h"
#include "base/time.h"
#include "base/typed_text.h"

namespace cairn::oidc {
namespace {

using nlohmann::json;

constexpr size_t kMaxTokenBytes = 65536;
constexpr size_t kMaxSubjectBytes = 512;
constexpr size_t kMaxJsonDepth = 16;
constexpr size_t kExcerptBytes = 256;
constexpr int64_t kClockSkewSeconds = 60;
// Still fits into 63 bits of nanoseconds.
constexpr double kLatestUnixSeconds = 9e9;
constexpr std::array<std::string_view, 9> kAlgorithms = {"RS256", "RS384", "RS512", "PS256", "PS384",
                                                         "PS512", "ES256", "ES384", "ES512"};

Error bad_token(std::string why) { return {Errc::unauthenticated, std::move(why)}; }

// Empty if it is malformed.
std::string from_base64url(std::string_view text) {
  if (text.find_first_of("+/=") != std::string_view::npos) return "";
  std::string padded(text);
  std::ranges::replace(padded, '-', '+');
  std::ranges::replace(padded, '_', '/');
  while (padded.size() % 4 != 0) padded += '=';
  return from_base64(padded).value_or("");
}

Result<int64_t> time_claim(const json& claims, std::string_view name) {
  const json* const value = find_claim(claims, name);
  if (value == nullptr || !value->is_number()) return bad_token(fmt::format("the token has no time in '{}'", name));
  return static_cast<int64_t>(std::clamp(value->get<double>(), 0.0, kLatestUnixSeconds));
}

}  // namespace

json parse_object(std::string_view text) {
  Result<json> parsed = access::parse_strict_json(text, kMaxJsonDepth);
  if (!parsed || !parsed->is_object()) return nullptr;
  return *std::move(parsed);
}

const json* find_claim(const json& claims, std::string_view name) {
  if (name.empty()) return nullptr;
  if (const auto found = claims.find(std::string(name)); found != claims.end()) return &*found;
  const size_t dot = name.find('.');
  const json* const outer = dot == std::string_view::npos ? nullptr : find_claim(claims, name.substr(0, dot));
  return outer == nullptr ? nullptr : find_claim(*outer, name.substr(dot + 1));
}

std::string text_claim(const json& claims, std::string_view name) {
  const json* const value = find_claim(claims, name);
  return value != nullptr && value->is_string() ? value->get<std::string>() : "";
}

std::vector<std::string> list_claim(const json& claims, std::string_view name) {
  std::vector<std::string> texts;
  const json* const value = find_claim(claims, name);
  if (value == nullptr || value->is_object()) return texts;
  // A single value iterates as itself.
  for (const json& item : *value) {
    if (item.is_string()) texts.push_back(item.get<std::string>());
  }
  return texts;
}

std::string excerpt(std::string_view text) { return printable(text.substr(0, kExcerptBytes)); }

std::string to_base64url(std::span<const std::byte> bytes) {
  std::string text = to_base64(bytes);
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  std::erase(text, '=');
  return text;
}

Result<Token> Token::parse(std::string_view compact) {
  // SDKs send a token's file as it is.
  compact = compact.substr(0, compact.find_last_not_of(" \r\n") + 1);
  const Error malformed = bad_token("the token is not a signed JSON Web Token of at most 64 KiB");
  if (compact.size() > kMaxTokenBytes || std::ranges::count(compact, '.') != 2) return malformed;
  const size_t first = compact.find('.');
  const size_t last = compact.rfind('.');
  const json header = parse_object(from_base64url(compact.substr(0, first)));
  Token token{
      .text = std::string(compact), .algorithm = text_claim(header, "alg"), .key_id = text_claim(header, "kid")};
  token.claims = parse_object(from_base64url(compact.substr(first + 1, last - first - 1)));
  if (header.is_null() || token.claims.is_null() || from_base64url(compact.substr(last + 1)).empty()) return malformed;
  if (std::ranges::count(kAlgorithms, token.algorithm) == 0)
    return bad_token(
        fmt::format("the token's algorithm '{}' is refused; use RS256 or ES256", excerpt(token.algorithm)));
  // A logout token has the issuer, audience and subject of an ID token.
  if (header.contains("crit") || token.claims.contains("events"))
    return bad_token("the token has critical extensions, or reports an event");

  const std::string type = lower_case(text_claim(header, "typ"));
  token.is_access_token = type == "at+jwt" || type == "application/at+jwt";
  token.issuer = text_claim(token.claims, "iss");
  token.subject = text_claim(token.claims, "sub");
  token.audiences = list_claim(token.claims, "aud");
  if (token.subject.empty() || token.subject.size() > kMaxSubjectBytes || printable(token.subject) != token.subject)
    return bad_token("the token's 'sub' must be a printable text of 1 to 512 bytes");
  TRY(token.issued_unix_s, time_claim(token.claims, "iat"));
  TRY(token.starts_unix_s, time_claim(token.claims, token.claims.contains("nbf") ? "nbf" : "iat"));
  TRY(token.expires_unix_s, time_claim(token.claims, "exp"));
  return token;
}

Result<void> Token::check_time(int64_t now_unix_ns) const {
  const int64_t now_unix_s = now_unix_ns / seconds(1).ns;
  if (expires_unix_s <= now_unix_s) return Error(Errc::unauthenticated, Reason::token_expired, "the token has expired");
  if (std::max(issued_unix_s, starts_unix_s) > now_unix_s + kClockSkewSeconds)
    return bad_token("the token is not valid yet; compare the clocks of its issuer and of the cluster");
  return {};
}

bool Token::is_for(std::string_view audience) const {
  return !audience.empty() && std::ranges::count(audiences, audience) > 0;
}

}  // namespace cairn::oidc
