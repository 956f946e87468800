#include "object/encryption/transit_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "base/assert.h"
#include "base/base64.h"
#include "base/json_text.h"
#include "base/printable.h"
#include "object/cipher.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

constexpr Duration kTransitBackoff = seconds(2);
constexpr Duration kFirstStandbyPause = milliseconds(50);
constexpr Duration kLastStandbyPause = milliseconds(800);
constexpr int kStandbyRetries = 5;
// Renewals come every 30 s, and a few may fail.
constexpr uint64_t kMinTransitTokenSeconds = 120;
constexpr size_t kMaxTransitWordBytes = 4096;
constexpr size_t kMaxTransitErrorBytes = 300;

// Empty unless the response is a success, and has a word there that can go into a header.
std::string transit_member(const HttpCaller::Response& response, const char* section, const char* name) {
  const nlohmann::json document = nlohmann::json::parse(response.body, nullptr, false);
  const auto outer = document.find(section);
  if (response.status != 200 || outer == document.end()) return {};
  const auto inner = outer->find(name);
  if (inner == outer->end() || !inner->is_string()) return {};
  const auto& text = inner->get_ref<const std::string&>();
  const bool is_word = std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
  return is_word && text.size() <= kMaxTransitWordBytes ? text : std::string();
}

std::string transit_refusal(const HttpCaller::Response& response) {
  const nlohmann::json document = nlohmann::json::parse(response.body, nullptr, false);
  const auto errors = document.find("errors");
  if (errors == document.end() || !errors->is_array() || errors->empty() || !errors->front().is_string())
    return fmt::format("HTTP {} with an unexpected body", response.status);
  std::string text = errors->front().get_ref<const std::string&>().substr(0, kMaxTransitErrorBytes);
  std::erase(text, '\n');
  std::ranges::replace(text, '\t', ' ');
  return fmt::format("HTTP {}: {}", response.status, printable(text));
}

// Null unless the response is a success and has that member in its data.
nlohmann::json transit_data(const HttpCaller::Response& response, const char* name) {
  nlohmann::json document = nlohmann::json::parse(response.body, nullptr, false);
  const auto data = document.find("data");
  if (response.status != 200 || data == document.end() || !data->contains(name)) return nullptr;
  return std::move((*data)[name]);
}

std::string why_token_ends(const HttpCaller::Response& renewal, const HttpCaller::Response& lookup) {
  const auto number = [&lookup](const char* name) {
    const nlohmann::json value = transit_data(lookup, name);
    return value.is_number_unsigned() ? value.get<uint64_t>() : uint64_t{0};
  };
  if (number("num_uses") > 0) return "the key server's token has a limited number of uses";
  const uint64_t ttl = number("ttl");
  const bool has_parent = transit_data(lookup, "orphan") == nlohmann::json(false);
  const char* const by_parent = has_parent ? "the key server's token is not an orphan, so it ends with its parent" : "";
  if (lookup.status == 200 && ttl == 0) return by_parent;
  if (renewal.status != 200) return "the key server's token can't be renewed: " + transit_refusal(renewal);
  if (lookup.status != 200) return {};
  // A token need not show the period of its role. If there is none, its last renewals fall short.
  const bool is_periodic =
      number("period") > 0 || (!transit_member(lookup, "data", "role").empty() && ttl > number("creation_ttl") / 2);
  if (!is_periodic || number("explicit_max_ttl") > 0)
    return "the key server's token has a maximum lifetime, which renewals don't extend";
  if (ttl < kMinTransitTokenSeconds)
    return "the key server's token lasts under two minutes, so it may end between renewals";
  return by_parent;
}

Error transit_error(const TransitSettings& settings, std::string_view step, std::string_view why) {
  return {Errc::unavailable, fmt::format("key server {}: step '{}' failed: {}", settings.url, step, why)};
}

}  // namespace

TransitClient::TransitClient(Loop& loop, HttpCaller* caller, const KeyServer& server) : loop_(loop), caller_(caller) {
  ASSERT(!server.transits.empty());
  endpoints_.reserve(server.transits.size());
  for (const TransitSettings& settings : server.transits)
    endpoints_.push_back({.settings = settings, .token = settings.role_id.empty() ? settings.secret : ""});
}

Task<Result<KeyVersion>> TransitClient::wrap(std::string key) {
  const std::string body = fmt::format(R"({{"plaintext":"{}"}})", to_base64(std::as_bytes(std::span(key))));
  KeyVersion version{.id = key_version_id(key)};
  CO_TRY(version.ciphertext, co_await transform(&endpoints_.front(), "encrypt", body, "ciphertext"));
  CO_TRY(co_await decrypt(&endpoints_.front(), version));
  co_return version;
}

Task<Result<std::string>> TransitClient::unwrap(KeyVersion version) {
  if (!version.is_wrapped()) co_return version.plain;
  std::string failures;
  for (Endpoint& endpoint : endpoints_) {
    Result<std::string> key = co_await decrypt(&endpoint, version);
    if (key) co_return key;
    failures.append(failures.empty() ? "" : "; ").append(key.error().message());
  }
  co_return Error(Errc::unavailable, std::move(failures));
}

Task<bool> TransitClient::unwraps_all(std::span<const KeyVersion> versions) {
  std::string items;
  for (const KeyVersion& version : versions)
    items += fmt::format(R"({}{{"ciphertext":"{}"}})", items.empty() ? "" : ",", json_escape(version.ciphertext));
  const TransitSettings& settings = endpoints_.front().settings;
  const std::string path = fmt::format("{}/decrypt/{}", settings.transit_mount, settings.transit_key);
  const std::string body = fmt::format(R"({{"batch_input":[{}]}})", items);
  const Result<HttpCaller::Response> response = co_await post(&endpoints_.front(), path, body);
  if (!response) co_return false;
  const nlohmann::json results = transit_data(*response, "batch_results");
  if (!results.is_array() || results.size() != versions.size()) co_return false;
  for (size_t i = 0; i < versions.size(); ++i) {
    const auto encoded = results[i].find("plaintext");
    if (encoded == results[i].end() || !encoded->is_string()) co_return false;
    const std::string key = from_base64(encoded->get_ref<const std::string&>()).value_or("");
    if (key.size() != kKeyBytes || key_version_id(key) != versions[i].id) co_return false;
  }
  co_return true;
}

Task<std::string> TransitClient::renew_token() {
  std::string warning;
  for (Endpoint& endpoint : endpoints_) {
    if (!endpoint.settings.role_id.empty()) continue;
    const Result<HttpCaller::Response> renewal = co_await post(&endpoint, "auth/token/renew-self", "{}");
    if (!renewal || &endpoint != &endpoints_.front()) continue;
    const Result<HttpCaller::Response> lookup = co_await post(&endpoint, "auth/token/lookup-self", "");
    if (lookup) warning = why_token_ends(*renewal, *lookup);
  }
  co_return warning;
}

Task<void> TransitClient::log_out() {
  for (Endpoint& endpoint : endpoints_) {
    if (endpoint.settings.role_id.empty() || endpoint.token.empty()) continue;
    endpoint.failure.reset();
    (void)co_await post(&endpoint, "auth/token/revoke-self", "{}");
    endpoint.token.clear();
  }
}

Task<Result<std::string>> TransitClient::decrypt(Endpoint* endpoint, KeyVersion version) {
  const std::string body = fmt::format(R"({{"ciphertext":"{}"}})", json_escape(version.ciphertext));
  CO_TRY(const std::string encoded, co_await transform(endpoint, "decrypt", body, "plaintext"));
  std::string key = from_base64(encoded).value_or("");
  if (key.size() == kKeyBytes && key_version_id(key) == version.id) co_return key;
  co_return transit_error(endpoint->settings, "decrypt", "the result is not the key that was encrypted");
}

Task<Result<std::string>> TransitClient::transform(Endpoint* endpoint, const char* operation, std::string body,
                                                   const char* result) {
  const TransitSettings& settings = endpoint->settings;
  const std::string path = fmt::format("{}/{}/{}", settings.transit_mount, operation, settings.transit_key);
  HttpCaller::Response response{.status = 403};
  if (!endpoint->token.empty()) {
    CO_TRY(response, co_await post(endpoint, path, body));
  }
  // There is no token yet, or it has expired or been revoked.
  if (response.status == 403 && !settings.role_id.empty()) {
    CO_TRY(co_await log_in(endpoint));
    CO_TRY(response, co_await post(endpoint, path, body, /*is_new_token=*/true));
  }
  if (std::string value = transit_member(response, "data", result); !value.empty()) co_return value;
  std::string why = transit_refusal(response);
  // One bad ciphertext must not hold up the other keys.
  if (response.status == 400) co_return transit_error(settings, operation, why);
  if (response.status == 403) why += fmt::format(" (the key must exist, and a valid token needs 'update' on {})", path);
  co_return fail(*endpoint, operation, why);
}

Task<Result<void>> TransitClient::log_in(Endpoint* endpoint) {
  const TransitSettings& settings = endpoint->settings;
  const std::string path = fmt::format("auth/{}/login", settings.approle_mount);
  const std::string body = fmt::format(R"({{"role_id":"{}","secret_id":"{}"}})", json_escape(settings.role_id),
                                       json_escape(settings.secret));
  endpoint->token.clear();
  CO_TRY(const HttpCaller::Response response, co_await post(endpoint, path, body));
  endpoint->token = transit_member(response, "auth", "client_token");
  endpoint->is_batch_token = transit_member(response, "auth", "token_type") == "batch";
  if (!endpoint->token.empty()) co_return Result<void>();
  std::string why = transit_refusal(response);
  // Wrong credentials give 400.
  if (response.status == 403) {
    why += fmt::format(
        " (the mount '{0}' must exist; if failed logins have locked the role: vault auth tune -user-lockout-disable "
        "{0})",
        settings.approle_mount);
  }
  co_return fail(*endpoint, "login", why);
}

Task<Result<HttpCaller::Response>> TransitClient::post(Endpoint* endpoint, std::string path, std::string body,
                                                       bool is_new_token) {
  if (endpoint->failure && loop_.now() < endpoint->retry_at) co_return *endpoint->failure;
  if (caller_ == nullptr) co_return fail(*endpoint, "connect", "this process has no HTTP client");
  const TransitSettings& settings = endpoint->settings;
  HttpCaller::Request request{.url = settings.url + "/v1/" + path,
                              .headers = {"Content-Type: application/json", "X-Vault-Request: true"},
                              .body = std::move(body),
                              .ca_pem = settings.ca_pem};
  if (!endpoint->token.empty()) request.headers.push_back("X-Vault-Token: " + endpoint->token);
  if (!settings.vault_namespace.empty()) request.headers.push_back("X-Vault-Namespace: " + settings.vault_namespace);
  Backoff backoff(loop_, {kFirstStandbyPause, kLastStandbyPause}, Time::never(), {});
  for (int retries = 0;; ++retries) {
    Result<HttpCaller::Response> response = co_await caller_->call(request);
    if (!response) co_return fail(*endpoint, "connect", response.error().message());
    // A standby that serves reads learns of a token only some time after the login.
    const bool may_lag = response->status == 412 || (response->status == 403 && is_new_token);
    if (!may_lag || retries == kStandbyRetries) co_return response;
    (void)co_await backoff.wait();
  }
}

Error TransitClient::fail(Endpoint& endpoint, std::string_view step, std::string_view why) {
  endpoint.retry_at = loop_.now() + kTransitBackoff;
  return endpoint.failure.emplace(transit_error(endpoint.settings, step, why));
}

}  // namespace cairn::object
