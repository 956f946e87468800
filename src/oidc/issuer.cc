#include "oidc/issuer.h"

#include <fmt/format.h>

#include <algorithm>

namespace cairn::oidc {

Result<Endpoints> Endpoints::parse(std::string_view text, const Settings& settings) {
  const nlohmann::json document = parse_object(text);
  if (document.is_null()) return Error(Errc::invalid_argument, "the discovery document is not a JSON object");
  if (const std::string issuer = text_claim(document, "issuer"); issuer != settings.issuer)
    return Error(Errc::invalid_argument,
                 fmt::format("the server calls itself '{}'; the issuer must be exactly that", excerpt(issuer)));
  const auto read_url = [&](const char* name, bool is_used) -> Result<std::string> {
    if (!is_used) return std::string();
    std::string url = text_claim(document, name);
    // Only an issuer on this machine may send the node to plain ports of this machine.
    if (is_protected_url(url) && (url.starts_with("https:") || settings.issuer.starts_with("http:"))) return url;
    return Error(Errc::invalid_argument, fmt::format("the discovery document has no https:// URL in '{}'", name));
  };
  const bool has_logins = !settings.client_id.empty();
  Endpoints found;
  TRY(found.authorization, read_url("authorization_endpoint", has_logins));
  TRY(found.token, read_url("token_endpoint", has_logins));
  TRY(found.userinfo, read_url("userinfo_endpoint", has_logins && document.contains("userinfo_endpoint")));
  TRY(found.keys, read_url("jwks_uri", settings.keys.empty() && settings.keys_url.empty()));
  const auto methods = list_claim(document, "token_endpoint_auth_methods_supported");
  found.takes_basic = methods.empty() || std::ranges::count(methods, std::string("client_secret_basic")) > 0;
  const nlohmann::json* const flag = find_claim(document, "authorization_response_iss_parameter_supported");
  found.names_issuer = flag != nullptr && flag->is_boolean() && flag->get<bool>();
  found.has_public_subjects = list_claim(document, "subject_types_supported") == std::vector<std::string>{"public"};
  return found;
}

bool Issuer::needs_discovery() const {
  return !settings_.client_id.empty() || (settings_.keys.empty() && settings_.keys_url.empty());
}

Task<Result<object::HttpCaller::Response>> Issuer::call(object::HttpCaller::Request request) {
  request.ca_pem = settings_.ca_pem;
  request.proxy = settings_.proxy;
  auto response = co_await caller_.call(request);
  if (!response)
    co_return Error(Errc::unavailable, fmt::format("{}: {}", excerpt(request.url), response.error().message()));
  co_return response;
}

Task<Result<std::string>> Issuer::get(object::HttpCaller::Request request) {
  CO_TRY(auto response, co_await call(request));
  if (response.status != 200)
    co_return Error(Errc::unavailable, fmt::format("{}: HTTP status {}", excerpt(request.url), response.status));
  co_return std::move(response.body);
}

Task<Result<void>> Issuer::fetch_endpoints() {
  if (!needs_discovery()) co_return Result<void>();
  const std::string base = settings_.issuer.ends_with('/') ? settings_.issuer : settings_.issuer + "/";
  const object::HttpCaller::Request request{.url = base + ".well-known/openid-configuration"};
  CO_TRY(const std::string text, co_await get(request));
  CO_TRY(endpoints_, Endpoints::parse(text, settings_));
  co_return Result<void>();
}

Task<Result<void>> Issuer::fetch_keys() {
  std::string text = settings_.keys;
  if (text.empty()) {
    const object::HttpCaller::Request request{.url = settings_.keys_url.empty() ? endpoints_.keys : settings_.keys_url};
    CO_TRY(text, co_await get(request));
  }
  CO_TRY(keys_, KeySet::parse(text));
  co_return Result<void>();
}

Task<void> Issuer::fetch(Duration interval) {
  if (!co_await fetcher_.take()) co_return;
  if (!tried_at_ || loop_.now() - *tried_at_ >= interval) {
    Result<void> fetched = co_await fetch_endpoints();
    const char* const step = fetched ? "keys" : "discovery";
    if (fetched) fetched = co_await fetch_keys();
    tried_at_ = loop_.now();
    if (fetched) {
      loaded_at_ = tried_at_;
      fault_.reset();
    } else {
      fault_ = Fault{step, fetched.error().message()};
    }
  }
  fetcher_.give();
}

Task<Result<void>> Issuer::load() {
  if (!is_younger_than(kStaleTime)) {
    co_await fetch(kFetchInterval);
  } else if ((fault_ || !is_younger_than(kFreshTime)) && fetcher_.available() > 0) {
    co_await fetch(kStaleFetchInterval);
  }
  if (!is_younger_than(kStaleTime)) co_return issuer_unreachable();
  co_return Result<void>();
}

Task<Result<void>> Issuer::verify(const Token& token, int64_t now_unix_ns) {
  if (token.issuer != settings_.issuer)
    co_return Error(Errc::unauthenticated,
                    fmt::format("the token is from another issuer, '{}'", excerpt(token.issuer)));
  CO_TRY(token.check_time(now_unix_ns));
  CO_TRY(co_await load());
  if (keys_.has_signed(token)) co_return Result<void>();
  co_await fetch(kFetchInterval);
  if (keys_.has_signed(token)) co_return Result<void>();
  if (fault_) co_return issuer_unreachable();
  co_return Error(Errc::unauthenticated, "the token is not signed with any of its issuer's keys");
}

}  // namespace cairn::oidc
