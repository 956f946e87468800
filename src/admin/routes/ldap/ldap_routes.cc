#include "admin/routes/ldap/ldap_routes.h"

#include <fmt/format.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/shares/share_store.h"
#include "identity/records.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxLdapCredentialBytes = 1024;

Result<json> ldap_directory_json(const identity::Provider& provider) {
  TRY(const ldap::Settings settings, ldap::Settings::decode(provider.settings));
  json shown = settings.to_json();
  shown.erase("password");
  shown["name"] = provider.name;
  shown["created_unix_ns"] = provider.created_unix_ns;
  shown["disabled"] = provider.disabled;
  return shown;
}

Result<json> ldap_summary_json(const Result<ldap::Summary>& summary) {
  if (!summary) return failed_ldap_step(summary.error());
  return json{{"users", summary->users},           {"groups", summary->groups},
              {"skipped", summary->skipped},       {"unresolved_members", summary->unresolved_members},
              {"held_users", summary->held_users}, {"held_memberships", summary->held_memberships},
              {"warnings", summary->warnings}};
}

Result<void> check_ldap_name(const std::string& name) {
  if (object::check_directory_name("", name) && name.size() <= identity::kMaxProviderName &&
      name.find_first_of("@+=") == std::string::npos)
    return {};
  return Error(Errc::invalid_argument,
               fmt::format("the name of a directory has 1 to {} letters, digits and characters of -_., and begins with "
                           "a letter or a digit",
                           identity::kMaxProviderName));
}

Task<Result<identity::ProviderPtr>> find_directory(const Call& call) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  co_return catalog->find_provider(call.name, identity::ProviderKind::ldap);
}

JsonTask list_directories(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  for (const auto& [name, provider] : catalog->providers()) {
    if (provider->kind != identity::ProviderKind::ldap || !page.take(name)) continue;
    CO_TRY(json shown, ldap_directory_json(*provider));
    page.add(std::move(shown));
  }
  co_return page.answer("directories");
}

JsonTask show_directory(const Call& call) {
  CO_TRY(const identity::ProviderPtr provider, co_await find_directory(call));
  co_return ldap_directory_json(*provider);
}

JsonTask create_directory(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "active_directory", "urls", "ca_pem", "bind_dn", "password",
                                                    "base_dn", "group_base_dn", "user_filter", "group_filter",
                                                    "name_attribute", "refresh_seconds"}));
  identity::CatalogStore& store = call.directory().catalog();
  identity::Provider provider{
      .id = store.new_id(), .created_unix_ns = call.api.wall_clock.unix_ns(), .kind = identity::ProviderKind::ldap};
  CO_TRY(provider.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(check_ldap_name(provider.name));
  ldap::Settings settings;
  CO_TRY(settings.apply(body));
  CO_TRY(ldap_summary_json(co_await call.api.directories->test(settings, std::nullopt)));
  provider.settings = settings.to_json().dump();
  provider.reset_keys(call.secrets);
  const auto add = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    if (catalog.providers().contains(provider.name))
      return Error(Errc::already_exists, fmt::format("an identity provider named '{}' exists already", provider.name));
    return identity::Changes{.providers = {provider}};
  };
  CO_TRY(co_await store.change(add, call.client_context()));
  co_return ldap_directory_json(provider);
}

JsonTask update_directory(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"disabled", "urls", "ca_pem", "bind_dn", "password", "base_dn", "group_base_dn",
                                   "user_filter", "group_filter", "name_attribute", "refresh_seconds"}));
  CO_TRY(const std::optional<bool> disabled, optional_flag_member(body, "disabled"));
  CO_TRY(const identity::ProviderPtr before, co_await find_directory(call));
  CO_TRY(ldap::Settings settings, ldap::Settings::decode(before->settings));
  CO_TRY(settings.apply(body));
  const std::string encoded = settings.to_json().dump();
  // A directory can be disabled during its outage.
  if (encoded != before->settings)
    CO_TRY(ldap_summary_json(co_await call.api.directories->test(settings, std::nullopt)));
  identity::Provider after;
  const auto replace = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    const identity::ProviderPtr current = catalog.provider_with(before->id);
    if (!current || current->settings != before->settings)
      return Error(Errc::condition_failed, "the directory has been changed in the meantime; try again");
    after = *current;
    after.settings = encoded;
    set_provider_disabled(call, after, disabled);
    return identity::Changes{.providers = {after}};
  };
  CO_TRY(co_await call.directory().catalog().change(replace, call.client_context()));
  CO_TRY(co_await ShareStore(call).update_domain_users());
  co_return ldap_directory_json(after);
}

JsonTask delete_directory(const Call& call) {
  CO_TRY(const identity::ProviderPtr provider, co_await find_directory(call));
  CO_TRY(const auto domain, co_await ShareStore(call).read_domain());
  if (domain && domain->provider == provider->id)
    co_return Error(Errc::condition_failed,
                    "SMB is a member of this directory's domain; run 'cairn domain leave' first");
  co_return co_await remove_named_provider(call, identity::ProviderKind::ldap);
}

JsonTask test_directory(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"user", "password"}));
  std::optional<ldap::Credentials> login;
  if (has_member(body, "user") || has_member(body, "password")) {
    CO_TRY(login, ldap_credentials_of(body));
  }
  CO_TRY(const identity::ProviderPtr provider, co_await find_directory(call));
  CO_TRY(const ldap::Settings settings, ldap::Settings::decode(provider->settings));
  co_return ldap_summary_json(co_await call.api.directories->test(settings, login));
}

JsonTask sync_directory(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"accept_removals"}));
  CO_TRY(const bool accepts_removals, flag_member(body, "accept_removals"));
  CO_TRY(const identity::ProviderPtr provider, co_await find_directory(call));
  CO_TRY(json summary, ldap_summary_json(co_await call.api.directories->sync(provider, accepts_removals)));
  CO_TRY(co_await ShareStore(call).update_domain_users());
  co_return summary;
}

}  // namespace

Error failed_ldap_step(const Error& error) {
  return {Errc::condition_failed, error.message().empty() ? error.to_string() : error.message()};
}

Result<ldap::Credentials> ldap_credentials_of(const json& body) {
  ldap::Credentials login;
  TRY(login.name, text_member(body, "user", kMaxLdapCredentialBytes));
  TRY(login.password, text_member(body, "password", kMaxLdapCredentialBytes));
  if (login.name.empty() || login.password.empty())
    return Error(Errc::invalid_argument, "both 'user' and 'password' are needed, and neither may be empty");
  return login;
}

std::vector<Route> ldap_routes() {
  return {
      {"GET", "/v1/ldap", kViewers, &list_directories, Input::page},
      {"POST", "/v1/ldap", kAdministrators, {&create_directory, 201}, Input::body},
      {"GET", "/v1/ldap/{}", kViewers, &show_directory},
      {"DELETE", "/v1/ldap/{}", kAdministrators, &delete_directory},
      {"POST", "/v1/ldap/{}/update", kAdministrators, &update_directory, Input::body},
      {"POST", "/v1/ldap/{}/test", kAdministrators, &test_directory, Input::body},
      {"POST", "/v1/ldap/{}/sync", kAdministrators, &sync_directory, Input::body},
  };
}

}  // namespace cairn::admin
