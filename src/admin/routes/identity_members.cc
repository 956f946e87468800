#include "admin/routes/identity_members.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <utility>

#include "admin/requests/input.h"
#include "admin/routes/object_members.h"

namespace cairn::admin {
namespace {

constexpr std::array<std::string_view, 4> kGroupRoleNames = {"none", "viewer", "operator", "administrator"};

}  // namespace

Task<Result<identity::CatalogPtr>> read_identity_catalog(const Call& call) {
  return call.directory().catalog().read(call.client_context());
}

Task<Result<object::UserPtr>> find_named_user(const Call& call, std::string name) {
  co_return naming("user", name, co_await call.directory().find_user(name, call.within()));
}

Result<void> check_has_local_members(const identity::Group& group) {
  if (identity::provider_id_of(group.outside_id) == 0) return {};
  return Error(Errc::invalid_argument,
               fmt::format("group '{}' takes its members from an identity provider; change them there", group.name));
}

json provider_json(std::string_view outside_id, const identity::Catalog& catalog) {
  const identity::Id id = identity::provider_id_of(outside_id);
  if (id == 0) return nullptr;
  const identity::ProviderPtr provider = catalog.provider_with(id);
  return provider ? provider->name : std::string("(removed)");
}

Result<identity::Ids> group_ids_member(const json& body, const identity::Catalog& catalog) {
  TRY(const auto names, name_list_member(body, "groups"));
  identity::Ids ids;
  for (const std::string& name : names) {
    TRY(const identity::Group* const group, catalog.find_group(name));
    TRY(check_has_local_members(*group));
    identity::set_member(ids, group->id, true);
  }
  return ids;
}

Result<identity::Ids> policy_ids_member(const json& body, const identity::Catalog& catalog) {
  TRY(const auto names, name_list_member(body, "policies"));
  identity::Ids ids;
  for (const std::string& name : names) {
    TRY(const identity::NamedPolicy* const policy, catalog.find_policy(name));
    identity::set_member(ids, policy->id, true);
  }
  return ids;
}

Result<identity::AdminRole> group_role_member(const json& body, identity::AdminRole missing) {
  if (!has_member(body, "role")) return missing;
  TRY(const std::string name, text_member(body, "role", kMaxNameBytes));
  const auto* const found = std::ranges::find(kGroupRoleNames, name);
  if (found != kGroupRoleNames.end()) return static_cast<identity::AdminRole>(found - kGroupRoleNames.begin());
  return Error(Errc::invalid_argument, "a group's role must be none, viewer, operator or administrator");
}

std::string_view group_role_name(identity::AdminRole role) { return kGroupRoleNames.at(std::to_underlying(role)); }

Result<UserOrGroup> UserOrGroup::parse(const json& body) {
  const bool names_group = has_member(body, "group");
  if (names_group == has_member(body, "user")) return Error(Errc::invalid_argument, "name either a user or a group");
  TRY(std::string text, text_member(body, names_group ? "group" : "user", kMaxNameBytes));
  return UserOrGroup{std::move(text), names_group};
}

json memberships_json(const object::User& user, const identity::Catalog& catalog) {
  return {{"groups", catalog.group_names(user.groups)},
          {"policies", catalog.policy_names(user.policies)},
          {"provider", provider_json(user.outside_id, catalog)},
          {"role", group_role_name(user.rights.role)}};
}

json trusts_json(const object::User& user, const identity::Catalog& catalog) {
  json list = json::array();
  for (const identity::Trust& trust : user.trusts) {
    if (const identity::ProviderPtr provider = catalog.provider_with(trust.provider))
      list.push_back(json{{"provider", provider->name}, {"audience", trust.audience}, {"subject", trust.subject}});
  }
  return list;
}

Task<Result<std::vector<std::string>>> users_with(const Call& call, identity::Ids object::User::* list,
                                                  identity::Id id) {
  CO_TRY(const auto users, co_await call.directory().list_users(call.within()));
  std::vector<std::string> names;
  for (const object::User& user : users) {
    if (std::ranges::binary_search(user.*list, id)) names.push_back(user.name);
  }
  co_return names;
}

void set_provider_disabled(const Call& call, identity::Provider& provider, std::optional<bool> disabled) {
  provider.disabled = disabled.value_or(provider.disabled);
  if (!provider.disabled) return;
  provider.reset_keys(call.secrets);
  ++provider.disable_count;
}

JsonTask remove_named_provider(const Call& call, identity::ProviderKind kind) {
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    TRY(catalog.find_provider(call.name, kind));
    return identity::Changes{.removed_provider = call.name};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  co_return json{{"deleted", call.name}};
}

}  // namespace cairn::admin
