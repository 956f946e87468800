#include "admin/routes/oidc/unlinked_users.h"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "admin/routes/identity_members.h"
#include "admin/secrets.h"
#include "oidc/settings.h"

namespace cairn::admin {

Task<Result<size_t>> suspend_unlinked_users(const Call& call, identity::Id provider_id, identity::Id removed_group) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  const identity::ProviderPtr provider = catalog->provider_with(provider_id);
  if (!provider || provider->kind != identity::ProviderKind::oidc) co_return size_t{0};
  CO_TRY(const auto settings, oidc::Settings::decode(provider->settings));
  if (settings.allow_anyone) co_return size_t{0};
  const auto is_linked = [&](identity::Id id) {
    const identity::Group* const group = catalog->group_with(id);
    return id != removed_group && group != nullptr && provider->subject_of(group->outside_id).has_value();
  };
  const auto must_leave = [&](const object::User& user) {
    return provider->subject_of(user.outside_id).has_value() && !user.disabled_outside &&
           std::ranges::none_of(user.groups, is_linked);
  };
  CO_TRY(const auto users, co_await call.directory().list_users(call.within()));
  std::vector<std::string> names;
  for (const object::User& user : users) {
    if (must_leave(user)) names.push_back(user.name);
  }
  const auto suspend = [&](object::User& user) -> Result<void> {
    if (!must_leave(user)) return {};
    user.disabled_outside = true;
    user.login_secret = random_secret_key(call.secrets);
    return {};
  };
  if (names.empty()) co_return size_t{0};
  Result<void> done = co_await call.directory().update_users(names, suspend, call.within());
  if (!done)
    co_return std::move(done).error().with_context("some users in no linked group keep their access; repeat this");
  co_return names.size();
}

}  // namespace cairn::admin
