#include "admin/serving/audit.h"

#include <fmt/format.h>
#include <nlohmann/json.hpp>

#include <algorithm>
#include <array>
#include <string_view>

#include "system/uri.h"

namespace cairn::admin {
namespace {

// So that labels or a policy leave room for the names behind them.
constexpr size_t kMaxLoggedMemberBytes = 384;
constexpr size_t kMaxLoggedUserBytes = 128;
constexpr std::array<std::string_view, 10> kSecretMembers = {"client_secret", "key",    "new_password", "password",
                                                             "proxy",         "secret", "secret_key",   "target_secret",
                                                             "tls_key",       "token"};

// Many services put a webhook's credential into its path or query.
std::string without_path(const std::string& url) {
  const size_t path = url.find_first_of("/?#", url.find("://") + 3);
  return path == std::string::npos ? url : url.substr(0, path) + "/(hidden)";
}

std::string logged_text(const nlohmann::json& value) {
  return value.dump(-1, ' ', false, nlohmann::json::error_handler_t::replace);
}

// Only for a request that has succeeded: its members are known then, so no secret hides under a misspelled name.
std::string loggable_body(const Request& request, const Response& response) {
  nlohmann::json body = nlohmann::json::parse(request.body, nullptr, false);
  if (!body.is_object()) body = nlohmann::json::object();
  for (const auto& [name, value] : body.items()) {
    if (std::ranges::count(kSecretMembers, name) > 0 && value != "" && !value.is_null()) value = "(hidden)";
    if (name == "url" && value.is_string()) value = without_path(value.get_ref<const std::string&>());
    const std::string text = value.is_string() ? value.get<std::string>() : logged_text(value);
    if (text.size() > kMaxLoggedMemberBytes) value = text.substr(0, kMaxLoggedMemberBytes) + "...";
  }
  // A key that was generated has its name only in the response.
  const nlohmann::json answer = nlohmann::json::parse(response.body, nullptr, false);
  if (answer.is_object() && answer.contains("access_key")) body["access_key"] = answer["access_key"];
  return body.empty() ? "" : " " + logged_text(body);
}

std::string sender_of(const Request& request) {
  if (request.principal && !request.principal->name.empty()) return request.principal->describe();
  if (request.user.empty()) return "a client";
  // What a client claims must not read like the name of a token or a login.
  return (request.user.starts_with("token") || request.user.starts_with("login") ? "user " : "") +
         request.user.substr(0, kMaxLoggedUserBytes);
}

}  // namespace

std::string as_typed(std::string_view encoded) {
  return system::uri_decode(encoded, false).value_or(std::string(encoded));
}

std::string describe_change(const Request& request, const Response& response) {
  const bool done = response.status < 300;
  std::string what =
      fmt::format("{} {}{}{}{}", request.method, as_typed(request.path), request.query.empty() ? "" : "?",
                  as_typed(request.query), done ? loggable_body(request, response) : "");
  if (what.size() > kMaxLoggedBytes) what = what.substr(0, kMaxLoggedBytes) + "...";
  return fmt::format("{} at {}: {}: {} ({})", sender_of(request), request.peer, what, done ? "done" : "failed",
                     response.status);
}

}  // namespace cairn::admin
