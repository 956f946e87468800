#include "ldap/settings.h"

#include <fmt/format.h>
#include <ldap.h>

#include <algorithm>
#include <array>
#include <cctype>
#include <memory>

#include "base/printable.h"

namespace cairn::ldap {
namespace {

constexpr size_t kMaxUrls = 4;
// With the 30 s that SMB may add, a disabled user is locked out within five minutes.
constexpr int64_t kMaxRefreshSeconds = 240;

struct TextSetting {
  const char* name;
  std::string Settings::* member;
  size_t max_bytes;
  bool required;
  const char* ldap_default = "";
  const char* ad_default = "";
};

constexpr std::array<TextSetting, 8> kTextSettings = {{
    {"ca_pem", &Settings::ca_pem, 32768, false},
    {"bind_dn", &Settings::bind_dn, 1024, true},
    {"password", &Settings::password, 1024, true},
    {"base_dn", &Settings::base_dn, 1024, true},
    {"group_base_dn", &Settings::group_base_dn, 1024, false},
    // In Active Directory: users without computers, and security groups without mailing lists.
    {"user_filter", &Settings::user_filter, 4096, true, "(|(objectClass=inetOrgPerson)(objectClass=posixAccount))",
     "(sAMAccountType=805306368)"},
    {"group_filter", &Settings::group_filter, 4096, true,
     "(|(objectClass=groupOfNames)(objectClass=groupOfUniqueNames)(objectClass=posixGroup))",
     "(|(sAMAccountType=268435456)(sAMAccountType=536870912))"},
    {"name_attribute", &Settings::name_attribute, 64, true, "uid", "sAMAccountName"},
}};

Error bad_setting(std::string_view name, std::string_view rule) {
  return {Errc::invalid_argument, fmt::format("'{}' must be {}", name, rule)};
}

Result<void> apply_texts(Settings& settings, const nlohmann::json& changes) {
  for (const TextSetting& setting : kTextSettings) {
    std::string& text = settings.*setting.member;
    const nlohmann::json value = changes.value(setting.name, nlohmann::json());
    if (value.is_string()) text = value.get<std::string>();
    if ((!value.is_string() && !value.is_null()) || text.size() > setting.max_bytes || text.contains('\0'))
      return bad_setting(setting.name, fmt::format("a text of at most {} bytes, none of them zero", setting.max_bytes));
    if (text.empty()) text = settings.active_directory ? setting.ad_default : setting.ldap_default;
    if (text.empty() && setting.required) return bad_setting(setting.name, "given, and not empty");
    if (std::string_view(setting.name).ends_with("filter") && (text.front() != '(' || text.back() != ')'))
      return bad_setting(setting.name, "in parentheses, such as (objectClass=person)");
  }
  if (!std::ranges::all_of(settings.name_attribute, [](unsigned char c) { return std::isalnum(c) != 0 || c == '-'; }))
    return bad_setting("name_attribute", "the name of an attribute, such as uid");
  if (!settings.ca_pem.empty() &&
      (!settings.ca_pem.contains("-----BEGIN CERTIFICATE-----") || settings.ca_pem.contains("PRIVATE KEY")))
    return bad_setting("ca_pem", "certificates in PEM format, without a private key");
  return {};
}

}  // namespace

Result<ServerUrl> ServerUrl::parse(const std::string& url) {
  LDAPURLDesc* parsed = nullptr;
  const bool is_plain = url.starts_with("ldap://");
  if ((is_plain || url.starts_with("ldaps://")) && printable(url) == url &&
      url.find_first_of(" ,?@%") == std::string::npos && ::ldap_url_parse(url.c_str(), &parsed) == LDAP_URL_SUCCESS) {
    const std::unique_ptr<LDAPURLDesc, void (*)(LDAPURLDesc*)> owner(parsed, &::ldap_free_urldesc);
    const bool has_dn = parsed->lud_dn != nullptr && *parsed->lud_dn != '\0';
    if (parsed->lud_host != nullptr && !has_dn && parsed->lud_port > 0 && parsed->lud_port <= UINT16_MAX)
      return ServerUrl{parsed->lud_host, parsed->lud_port, is_plain};
  }
  return Error(Errc::invalid_argument, "a server's URL is ldaps://HOST[:PORT], or ldap://HOST[:PORT] for StartTLS");
}

nlohmann::json Settings::to_json() const {
  nlohmann::json all = {{"urls", urls}, {"active_directory", active_directory}, {"refresh_seconds", refresh_seconds}};
  for (const TextSetting& setting : kTextSettings) all[setting.name] = this->*setting.member;
  return all;
}

Result<void> Settings::apply(const nlohmann::json& changes) {
  if (const auto flag = changes.value("active_directory", nlohmann::json()); !flag.is_null()) {
    if (!flag.is_boolean()) return bad_setting("active_directory", "true or false");
    active_directory = flag.get<bool>();
  }
  if (const auto interval = changes.value("refresh_seconds", nlohmann::json()); !interval.is_null())
    refresh_seconds = interval.is_number_integer() ? interval.get<int64_t>() : 0;
  if (refresh_seconds < 5 || refresh_seconds > kMaxRefreshSeconds)
    return bad_setting("refresh_seconds", fmt::format("a whole number from 5 to {}", kMaxRefreshSeconds));
  if (const auto list = changes.value("urls", nlohmann::json()); !list.is_null()) {
    if (!list.is_array()) return bad_setting("urls", "a list");
    urls.clear();
    for (const nlohmann::json& url : list) urls.push_back(url.is_string() ? url.get<std::string>() : "");
  }
  if (urls.empty() || urls.size() > kMaxUrls) return bad_setting("urls", fmt::format("1 to {} URLs", kMaxUrls));
  for (const std::string& url : urls) TRY(ServerUrl::parse(url));
  return apply_texts(*this, changes);
}

Result<Settings> Settings::decode(std::string_view stored) {
  const nlohmann::json all = nlohmann::json::parse(stored, nullptr, false);
  if (!all.is_object()) return Error(Errc::corrupt, "the settings of a directory can't be parsed");
  Settings settings;
  TRY(settings.apply(all));
  return settings;
}

}  // namespace cairn::ldap
