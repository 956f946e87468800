#include "oidc/settings.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "oidc/key_set.h"
#include "system/url.h"

namespace cairn::oidc {
namespace {

struct TextSetting {
  const char* name;
  std::string Settings::* member;
  size_t max_bytes = 1024;
};
constexpr std::array<TextSetting, 10> kTextSettings{{
    {"issuer", &Settings::issuer},
    {"client_id", &Settings::client_id},
    {"client_secret", &Settings::client_secret},
    {"scopes", &Settings::scopes},
    {"name_claim", &Settings::name_claim},
    {"groups_claim", &Settings::groups_claim},
    {"keys_url", &Settings::keys_url},
    {"keys", &Settings::keys, 24576},
    {"ca_pem", &Settings::ca_pem, 24576},
    {"proxy", &Settings::proxy},
}};

Error bad_setting(const char* why) { return {Errc::invalid_argument, why}; }

}  // namespace

bool is_visible_ascii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c > ' ' && c <= '~'; });
}

bool is_protected_url(std::string_view url) {
  const Result<system::Url> parsed = system::Url::parse(url);
  return parsed && (parsed->tls || parsed->is_loopback()) && is_visible_ascii(url) && !url.contains('#');
}

Result<void> Settings::assign(const nlohmann::json& given) {
  for (const TextSetting& setting : kTextSettings) {
    const auto found = given.find(setting.name);
    if (found == given.end() || found->is_null()) continue;
    if (!found->is_string() || found->get_ref<const std::string&>().size() > setting.max_bytes)
      return Error(Errc::invalid_argument,
                   fmt::format("'{}' must be a text of at most {} bytes", setting.name, setting.max_bytes));
    this->*setting.member = found->get<std::string>();
  }
  const auto anyone = given.find("allow_anyone");
  if (anyone == given.end() || anyone->is_null()) return {};
  if (!anyone->is_boolean()) return bad_setting("'allow_anyone' must be true or false");
  allow_anyone = anyone->get<bool>();
  return {};
}

Result<void> Settings::check() const {
  if (!is_protected_url(issuer) || issuer.contains('?') || issuer.contains("/.well-known/"))
    return bad_setting("the issuer must be the https:// URL that its tokens have in 'iss', without /.well-known/");
  if (!keys_url.empty() && !is_protected_url(keys_url)) return bad_setting("the keys' URL must begin with https://");
  if (!keys_url.empty() && !keys.empty()) return bad_setting("give either the signing keys or their URL");
  if (!keys.empty()) TRY(KeySet::parse(keys));
  if (!ca_pem.empty() && (!ca_pem.contains("-----BEGIN CERTIFICATE-----") || ca_pem.contains("PRIVATE KEY")))
    return bad_setting("the authority's file must have certificates in PEM form, and no private key");
  if (!proxy.empty() && (!is_visible_ascii(proxy) || (!proxy.starts_with("http://") && !proxy.starts_with("https://"))))
    return bad_setting("the proxy must be a URL such as http://proxy:3128");
  if (client_id.empty() && (!client_secret.empty() || allow_anyone))
    return bad_setting("a client secret and allowing anyone are for logins, which need a client id");
  if (!fmt::format(" {} ", scopes).contains(" openid "))
    return bad_setting("the scopes are separated by blanks, and must include openid");
  if (!client_id.empty() && groups_claim.empty() && !allow_anyone)
    return bad_setting("without a groups claim nobody could log in; name one, or allow anyone");
  return {};
}

nlohmann::json Settings::members() const {
  nlohmann::json all = {{"allow_anyone", allow_anyone}};
  for (const TextSetting& setting : kTextSettings) all[setting.name] = this->*setting.member;
  return all;
}

Result<Settings> Settings::decode(std::string_view stored) {
  const nlohmann::json all = nlohmann::json::parse(stored, nullptr, false);
  Settings settings;
  if (!all.is_object() || !settings.assign(all)) return Error(Errc::corrupt, "a provider's settings are malformed");
  return settings;
}

}  // namespace cairn::oidc
