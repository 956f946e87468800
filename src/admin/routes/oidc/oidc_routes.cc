// OpenID Connect providers, and the tokens that users trust.
#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "access/pattern.h"
#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "admin/routes/oidc/unlinked_users.h"
#include "base/printable.h"
#include "oidc/diagnosis.h"
#include "oidc/federation.h"
#include "oidc/issuer.h"
#include "oidc/settings.h"

namespace cairn::admin {
namespace {

constexpr identity::ProviderKind kOidcKind = identity::ProviderKind::oidc;
constexpr int64_t kDefaultSuspendSeconds = int64_t{14} * 86'400;
constexpr uint64_t kMaxSuspendSeconds = uint64_t{3650} * 86'400;
constexpr size_t kMaxTrusts = 32;
constexpr size_t kMaxTrustBytes = 512;

Result<json> oidc_provider_json(const identity::Provider& provider) {
  TRY(const auto settings, oidc::Settings::decode(provider.settings));
  json answer = settings.members();
  // A proxy's URL can have a password.
  for (const char* hidden : {"client_secret", "proxy", "keys", "ca_pem"}) {
    const bool is_given = !answer[hidden].get<std::string>().empty();
    answer[std::string("has_") + hidden] = is_given;
    answer.erase(std::string(hidden));
  }
  answer["name"] = provider.name;
  answer["created_unix_ns"] = provider.created_unix_ns;
  answer["disabled"] = provider.disabled;
  answer["suspend_after_seconds"] = provider.suspend_after_seconds;
  return answer;
}

Result<void> apply_oidc_settings(const json& body, const identity::Catalog& catalog, identity::Provider& provider) {
  TRY(auto settings, oidc::Settings::decode(provider.settings));
  TRY(settings.assign(body));
  TRY(settings.check());
  for (const auto& [name, other] : catalog.providers()) {
    if (other->kind != kOidcKind || other->id == provider.id || settings.client_id.empty()) continue;
    TRY(const auto theirs, oidc::Settings::decode(other->settings));
    if (theirs.issuer == settings.issuer && theirs.client_id == settings.client_id)
      return Error(Errc::already_exists, fmt::format("provider '{}' already has this issuer and client id", name));
  }
  provider.settings = settings.members().dump();
  TRY(const uint64_t suspend,
      number_member(body, "suspend_after_seconds", static_cast<uint64_t>(provider.suspend_after_seconds)));
  if (suspend > kMaxSuspendSeconds)
    return Error(Errc::invalid_argument, "users can be suspended after at most 3650 days; 0 means never");
  provider.suspend_after_seconds = static_cast<int64_t>(suspend);
  return {};
}

Result<identity::Trust> parse_trust(const json& body, const identity::Catalog& catalog) {
  TRY(const std::string name, text_member(body, "provider", kMaxNameBytes));
  TRY(const identity::ProviderPtr provider, catalog.find_provider(name, kOidcKind));
  identity::Trust trust{.provider = provider->id};
  TRY(trust.audience, text_member(body, "audience", kMaxTrustBytes));
  TRY(trust.subject, text_member(body, "subject", kMaxTrustBytes));
  if (trust.audience.empty() || printable(trust.audience) != trust.audience)
    return Error(Errc::invalid_argument, "give the audience that the tokens have in 'aud'");
  // A public issuer signs tokens for anybody, with any audience.
  TRY(const auto pattern, access::Pattern::parse(trust.subject, {}));
  if (pattern.literal_prefix().empty())
    return Error(Errc::invalid_argument,
                 "give the subject that the tokens have in 'sub'; it must not begin with * or ?");
  return trust;
}

JsonTask list_providers(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  for (const auto& [name, provider] : catalog->providers()) {
    if (provider->kind != kOidcKind || !page.take(name)) continue;
    CO_TRY(json one, oidc_provider_json(*provider));
    page.add(std::move(one));
  }
  co_return page.answer("providers");
}

JsonTask show_provider(const Call& call) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::ProviderPtr provider, catalog->find_provider(call.name, kOidcKind));
  CO_TRY(const auto users, co_await call.directory().list_users(call.within()));
  CO_TRY(json answer, oidc_provider_json(*provider));
  for (const char* list : {"groups", "users", "roles"}) answer[list] = json::array();
  for (const auto& [name, group] : catalog->groups()) {
    if (provider->subject_of(group.outside_id)) answer["groups"].push_back(name);
  }
  for (const object::User& user : users) {
    if (provider->subject_of(user.outside_id)) answer["users"].push_back(user.name);
    if (std::ranges::count(user.trusts, provider->id, &identity::Trust::provider) > 0)
      answer["roles"].push_back(user.name);
  }
  co_return answer;
}

JsonTask create_provider(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "issuer", "client_id", "client_secret", "scopes",
                                                    "name_claim", "groups_claim", "allow_anyone", "keys_url", "keys",
                                                    "ca_pem", "proxy", "suspend_after_seconds"}));
  identity::CatalogStore& store = call.directory().catalog();
  identity::Provider provider{.id = store.new_id(),
                              .created_unix_ns = call.api.wall_clock.unix_ns(),
                              .kind = kOidcKind,
                              .settings = "{}",
                              .suspend_after_seconds = kDefaultSuspendSeconds};
  CO_TRY(provider.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("a provider", provider.name));
  provider.reset_keys(call.secrets);
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    if (catalog.providers().contains(provider.name))
      return naming("provider", provider.name, Error(Errc::already_exists));
    TRY(apply_oidc_settings(body, catalog, provider));
    return identity::Changes{.providers = {provider}};
  };
  CO_TRY(co_await store.change(edit, call.client_context()));
  co_return oidc_provider_json(provider);
}

// Cairn knows a person by `sub`. If that changed, a disabled user would return as a new, enabled one.
Task<Result<void>> check_new_client(const Call& call, const json& body) {
  CO_TRY(const json shown, co_await show_provider(call));
  CO_TRY(const std::string client, text_member(body, "client_id", kMaxBodyBytes));
  if (client.empty() || shown.at("client_id") == client || shown.at("users").empty()) co_return Result<void>();
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::ProviderPtr stored, catalog->find_provider(call.name, kOidcKind));
  identity::Provider changed = *stored;
  CO_TRY(apply_oidc_settings(body, *catalog, changed));
  if (call.api.federation == nullptr) co_return Error(Errc::unsupported, "this process can't call identity providers");
  CO_TRY(const auto source,
         call.api.federation->source_of(std::make_shared<const identity::Provider>(std::move(changed))));
  CO_TRY(co_await source.issuer->load());
  if (source.issuer->endpoints().has_public_subjects) co_return Result<void>();
  co_return Error(
      Errc::condition_failed,
      fmt::format("provider '{0}' may give each client other subjects (pairwise), so its people would become "
                  "new users; keep the client, or add a new provider and run 'cairn oidc disable {0}'",
                  call.name));
}

JsonTask update_provider(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"disabled", "issuer", "client_id", "client_secret", "scopes",
                                                    "name_claim", "groups_claim", "allow_anyone", "keys_url", "keys",
                                                    "ca_pem", "proxy", "suspend_after_seconds"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give a setting to change");
  CO_TRY(const std::optional<bool> disabled, optional_flag_member(body, "disabled"));
  if (has_member(body, "client_id")) CO_TRY(co_await check_new_client(call, body));
  identity::Provider provider;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    TRY(const identity::ProviderPtr stored, catalog.find_provider(call.name, kOidcKind));
    provider = *stored;
    TRY(apply_oidc_settings(body, catalog, provider));
    set_provider_disabled(call, provider, disabled);
    return identity::Changes{.providers = {provider}};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  CO_TRY(json answer, oidc_provider_json(provider));
  if (!has_member(body, "allow_anyone")) co_return answer;
  CO_TRY(const size_t suspended, co_await suspend_unlinked_users(call, provider.id));
  if (suspended > 0) {
    answer["warnings"].push_back(
        fmt::format("suspended {} users who are in no linked group; see 'cairn user list'", suspended));
  }
  co_return answer;
}

JsonTask delete_provider(const Call& call) {
  CO_TRY(const json shown, co_await show_provider(call));
  if (!shown.at("disabled").get<bool>() && (!shown.at("users").empty() || !shown.at("roles").empty())) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("provider '{0}' has users or roles, which a new provider would not inherit; change it with "
                    "'cairn oidc update {0}', or run 'cairn oidc disable {0}' first",
                    call.name));
  }
  co_return co_await remove_named_provider(call, kOidcKind);
}

JsonTask test_oidc_provider(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"token", "redirect_uri"}));
  oidc::Probe probe{.now_unix_ns = call.api.wall_clock.unix_ns()};
  CO_TRY(probe.token, text_member(body, "token", kMaxBodyBytes));
  CO_TRY(probe.redirect_uri, text_member(body, "redirect_uri", kMaxBodyBytes));
  if (probe.redirect_uri.empty()) probe.redirect_uri = "http://localhost/";
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::ProviderPtr provider, catalog->find_provider(call.name, kOidcKind));
  if (call.api.federation == nullptr) co_return Error(Errc::unsupported, "this process can't call identity providers");
  CO_TRY(auto source, call.api.federation->source_of(provider));
  const std::vector<oidc::Step> steps = co_await oidc::test_provider(std::move(source), catalog, std::move(probe));
  json list = json::array();
  for (const oidc::Step& step : steps)
    list.push_back(json{{"step", step.name}, {"ok", step.ok}, {"detail", step.detail}});
  co_return json{{"ok", steps.back().ok}, {"steps", std::move(list)}};
}

JsonTask change_trust(const Call& call, bool adds) {
  CO_TRY(const json body, parse_body(call.request, {"provider", "audience", "subject"}));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(identity::Trust trust, parse_trust(body, *catalog));
  trust.id = call.directory().catalog().new_id();
  const auto is_same = [&](const identity::Trust& other) {
    return other.provider == trust.provider && other.audience == trust.audience && other.subject == trust.subject;
  };
  const auto edit = [&](object::User& user) -> Result<void> {
    if (user.name == access::kAdministrator || !user.outside_id.empty())
      return Error(Errc::invalid_argument,
                   "this user can't be a role; make one with 'cairn user create --service-account'");
    if (!adds && std::erase_if(user.trusts, is_same) == 0)
      return Error(Errc::condition_failed, "the user has no such trust; 'cairn user show' lists them");
    if (!adds || std::ranges::any_of(user.trusts, is_same)) return {};
    if (user.trusts.size() >= kMaxTrusts && std::erase_if(user.trusts, [&](const identity::Trust& one) {
                                              return !catalog->provider_with(one.provider);
                                            }) == 0)
      return Error(Errc::condition_failed, fmt::format("a user has at most {} trusts; use * in a subject", kMaxTrusts));
    user.trusts.push_back(trust);
    return {};
  };
  CO_TRY(const auto changed,
         naming("user", call.name, co_await call.directory().update_user(call.name, edit, call.within())));
  co_return json{
      {"user", call.name}, {"role_arn", "arn:aws:iam:::role/" + call.name}, {"trusts", trusts_json(changed, *catalog)}};
}

JsonTask add_trust(const Call& call) { return change_trust(call, true); }

JsonTask remove_trust(const Call& call) { return change_trust(call, false); }

}  // namespace

std::vector<Route> oidc_routes() {
  return {
      {"GET", "/v1/oidc-providers", kViewers, &list_providers, Input::page},
      {"POST", "/v1/oidc-providers", kAdministrators, {&create_provider, 201}, Input::body},
      {"GET", "/v1/oidc-providers/{}", kViewers, &show_provider},
      {"DELETE", "/v1/oidc-providers/{}", kAdministrators, &delete_provider},
      {"POST", "/v1/oidc-providers/{}/update", kAdministrators, &update_provider, Input::body},
      {"POST", "/v1/oidc-providers/{}/test", kAdministrators, &test_oidc_provider, Input::body},
      {"POST", "/v1/users/{}/trust", kAdministrators, &add_trust, Input::body},
      {"POST", "/v1/users/{}/untrust", kAdministrators, &remove_trust, Input::body},
  };
}

}  // namespace cairn::admin
