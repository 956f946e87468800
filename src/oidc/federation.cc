#include "oidc/federation.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <utility>

#include "access/pattern.h"
#include "object/outside_users.h"
#include "oidc/issuer.h"

namespace cairn::oidc {
namespace {

// A token may be a minute ahead of the node that accepted it, and that node ahead of this one.
constexpr Duration kMaxLoginLead = seconds(120);

std::string audiences_text(const Token& token) { return excerpt(fmt::format("{}", fmt::join(token.audiences, ", "))); }

bool is_id_token_of(const Token& token, const Settings& settings) {
  if (token.is_access_token || !token.is_for(settings.client_id)) return false;
  // Providers name the client that has asked for a token in one of these.
  for (const char* name : {"azp", "client_id", "cid", "appid"}) {
    if (token.claims.contains(name) && text_claim(token.claims, name) != settings.client_id) return false;
  }
  return token.audiences.size() == 1 || token.claims.contains("azp");
}

Error for_another_client(const Token& token) {
  if (token.is_access_token) return {Errc::unauthenticated, "the token is an access token; send the ID token"};
  return {Errc::unauthenticated,
          fmt::format("the token, with the audience '{}', was not issued to the provider's client id{}",
                      audiences_text(token),
                      token.audiences.size() > 1 ? "; with several audiences, 'azp' must name it" : "")};
}

bool is_trusted(const Token& token, const identity::Trust& trust) {
  const auto subject = access::Pattern::parse(trust.subject, {});
  return token.is_for(trust.audience) && subject && subject->matches(token.subject);
}

}  // namespace

Task<Result<identity::CatalogPtr>> Federation::read_catalog(object::CallContext context) {
  return store_.directory().catalog().read({.deadline = context.deadline, .cancel = context.cancel});
}

Result<Federation::Source> Federation::source_of(const identity::ProviderPtr& provider) {
  Source& source = known_[provider->id];
  if (!source.provider || source.provider->settings != provider->settings) {
    TRY(Settings settings, Settings::decode(provider->settings));
    source.issuer = std::make_shared<Issuer>(loop_, caller_, std::move(settings));
  }
  source.provider = provider;
  return source;
}

Task<Result<std::vector<Federation::Source>>> Federation::sources(object::CallContext context) {
  std::vector<Source> enabled;
  CO_TRY(const identity::CatalogPtr catalog, co_await read_catalog(context));
  std::erase_if(known_, [&](const auto& item) { return catalog->provider_with(item.first) == nullptr; });
  for (const auto& [name, provider] : catalog->providers()) {
    if (provider->kind != identity::ProviderKind::oidc || provider->disabled) continue;
    CO_TRY(enabled.emplace_back(), source_of(provider));
  }
  co_return enabled;
}

Task<Result<std::vector<Federation::Source>>> Federation::signers_of(const Token& token, object::CallContext context) {
  CO_TRY(const std::vector<Source> all, co_await sources(context));
  Error refusal(Errc::unauthenticated, fmt::format("no enabled provider has the issuer '{}'", excerpt(token.issuer)));
  std::vector<Source> signers;
  for (const Source& source : all) {
    if (source.issuer->settings().issuer != token.issuer) continue;
    const Result<void> verified = co_await source.issuer->verify(token, wall_clock_.unix_ns());
    if (verified) {
      signers.push_back(source);
    } else if (refusal.code() != Errc::unavailable) {
      refusal = verified.error();
    }
  }
  if (signers.empty()) co_return refusal;
  co_return signers;
}

Task<Result<bool>> Federation::has_linked_groups(identity::ProviderPtr provider, std::string subject,
                                                 object::CallContext context) {
  const auto user = co_await store_.directory().find_outside_user(provider->outside_id(subject), context);
  if (user.code() == Errc::not_found) co_return false;
  if (!user) co_return user.error();
  CO_TRY(const identity::CatalogPtr catalog, co_await read_catalog(context));
  co_return std::ranges::any_of((*user)->groups, [&](identity::Id id) {
    const identity::Group* const group = catalog->group_with(id);
    return group != nullptr && provider->subject_of(group->outside_id).has_value();
  });
}

Task<Result<Admission>> Federation::admit_person(const Token& token, object::CallContext context) {
  CO_TRY(const std::vector<Source> signers, co_await signers_of(token, context));
  for (const Source& source : signers) {
    const Settings& settings = source.issuer->settings();
    if (!is_id_token_of(token, settings)) continue;
    // Keycloak omits an empty list. But so does a token with fewer scopes, which must not take a user out of its
    // groups.
    if (!settings.groups_claim.empty() && find_claim(token.claims, settings.groups_claim) == nullptr) {
      CO_TRY(const bool has_groups, co_await has_linked_groups(source.provider, token.subject, context));
      if (has_groups) {
        co_return Error(Errc::permission_denied,
                        fmt::format("the token lacks the claim '{}'; have the provider put it into ID tokens, or log "
                                    "in to the console if you have left all groups",
                                    excerpt(settings.groups_claim)));
      }
    }
    co_return co_await admit_verified(source, token, context);
  }
  co_return for_another_client(token);
}

Task<Result<Admission>> Federation::admit_verified(Source source, const Token& token, object::CallContext context) {
  const Settings& settings = source.issuer->settings();
  if (!is_id_token_of(token, settings)) co_return for_another_client(token);
  if (find_claim(token.claims, "_claim_names." + settings.groups_claim) != nullptr) {
    co_return Error(Errc::permission_denied,
                    "the token only refers to its groups; have the provider send fewer, so that they fit into it");
  }
  object::OutsidePerson person{.subject = token.subject,
                               .name = text_claim(token.claims, settings.name_claim),
                               .display_name = text_claim(token.claims, "name"),
                               .groups = list_claim(token.claims, settings.groups_claim),
                               .as_of_unix_ns = seconds(token.issued_unix_s).ns,
                               .latest_plausible_unix_ns = wall_clock_.unix_ns() + kMaxLoginLead.ns};
  if (person.name.empty()) person.name = text_claim(token.claims, "email");
  if (person.name.empty()) person.name = token.subject;
  CO_TRY(const identity::CatalogPtr catalog, co_await read_catalog(context));
  person.disabled = !settings.allow_anyone && catalog->linked_groups(*source.provider, person.groups).empty();
  auto user = co_await object::admit_outside_user(store_.directory(), source.provider, person, loop_.rng(), context);
  if (user) {
    // Whoever has narrowed the rule meanwhile may have listed the users before this one was stored.
    CO_TRY(const identity::CatalogPtr current, co_await read_catalog(context));
    const identity::ProviderPtr provider = current->provider_with(source.provider->id);
    if (provider && current->linked_groups(*provider, person.groups).empty()) {
      CO_TRY(const Settings latest, Settings::decode(provider->settings));
      person.disabled = !latest.allow_anyone;
    }
    if (person.disabled)
      user = co_await object::admit_outside_user(store_.directory(), provider, person, loop_.rng(), context);
  }
  if (user.code() == Errc::permission_denied && person.disabled) {
    const std::string groups = person.groups.empty() ? "none" : fmt::format("{}", fmt::join(person.groups, ", "));
    co_return Error(Errc::permission_denied,
                    fmt::format("you are in no group that may use this cluster; your groups are: {}", excerpt(groups)));
  }
  if (!user) co_return user.error();
  co_return Admission{.user = *std::move(user), .provider = source.provider, .audience = settings.client_id};
}

Task<Result<Admission>> Federation::admit_to_role(const Token& token, std::string role, object::CallContext context) {
  CO_TRY(const std::vector<Source> signers, co_await signers_of(token, context));
  const Error denied(Errc::permission_denied,
                     fmt::format("no enabled role '{}' trusts the subject '{}' with the audience '{}'", excerpt(role),
                                 token.subject, audiences_text(token)));
  const auto user = co_await store_.directory().find_user(std::move(role), context);
  if (!user) co_return user.code() == Errc::not_found ? denied : user.error();
  if (!store_.directory().is_active(**user)) co_return denied;
  for (const identity::Trust& trust : (*user)->trusts) {
    for (const Source& source : signers) {
      if (source.provider->id == trust.provider && is_trusted(token, trust))
        co_return Admission{*user, source.provider, trust.id, trust.audience};
    }
  }
  co_return denied;
}

}  // namespace cairn::oidc
