// Groups of users, their roles and their members.
#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "admin/routes/oidc/unlinked_users.h"
#include "admin/routes/shares/share_store.h"
#include "base/printable.h"
#include "base/time.h"
#include "gateway/smb/unix_groups.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

constexpr size_t kMaxGroupDescriptionBytes = 256;
constexpr size_t kMaxOutsideGroupBytes = 512;
constexpr size_t kMaxMemberChanges = 256;

json user_group_json(const identity::Group& group, const identity::Catalog& catalog) {
  const identity::ProviderPtr provider = catalog.provider_with(identity::provider_id_of(group.outside_id));
  return {{"name", group.name},
          {"provider", provider_json(group.outside_id, catalog)},
          {"outside_group", provider ? printable(provider->subject_of(group.outside_id).value_or("")) : ""},
          {"description", group.description},
          {"role", group_role_name(group.role)},
          {"gid", group.gid == 0 ? json() : json(group.gid)},
          {"sid", group.gid == 0 ? json() : json(smb::group_sid(group.gid))},
          {"policies", catalog.policy_names(group.policies)},
          {"created_unix_ns", group.created_unix_ns}};
}

Result<void> apply_group_settings(const json& body, identity::Group& group) {
  TRY(group.role, group_role_member(body, group.role));
  TRY(const uint64_t gid, number_member(body, "gid", group.gid));
  TRY(group.gid, smb::checked_gid(gid));
  return revise_text(group.description, body, "description", kMaxGroupDescriptionBytes);
}

// Empty for a local group.
Result<std::string> linked_group_id(const json& body, const identity::Catalog& catalog) {
  if (!has_member(body, "provider") && !has_member(body, "outside_group")) return std::string();
  TRY(const std::string name, text_member(body, "provider", kMaxNameBytes));
  TRY(const std::string subject, text_member(body, "outside_group", kMaxOutsideGroupBytes));
  if (name.empty() || subject.empty())
    return Error(Errc::invalid_argument,
                 "a linked group needs both a provider and an outside group, as its tokens name it");
  TRY(const identity::ProviderPtr provider, catalog.find_provider(name, identity::ProviderKind::oidc));
  return provider->outside_id(subject);
}

JsonTask list_groups(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  for (const auto& [name, group] : catalog->groups()) {
    if (page.take(name)) page.add(user_group_json(group, *catalog));
  }
  co_return page.answer("groups");
}

JsonTask show_group(const Call& call) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::Group* const group, catalog->find_group(call.name));
  json answer = user_group_json(*group, *catalog);
  CO_TRY(answer["users"], co_await users_with(call, &object::User::groups, group->id));
  CO_TRY(answer["shares"], co_await ShareStore(call).shares_of_group(group->id));
  co_return answer;
}

JsonTask create_group(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"name", "description", "role", "gid", "policies", "provider", "outside_group"}));
  identity::CatalogStore& store = call.directory().catalog();
  identity::Group group{.id = store.new_id(), .created_unix_ns = call.api.wall_clock.unix_ns()};
  CO_TRY(group.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("a group", group.name));
  CO_TRY(apply_group_settings(body, group));
  json answer;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    if (catalog.groups().contains(group.name)) return naming("group", group.name, Error(Errc::already_exists));
    TRY(group.outside_id, linked_group_id(body, catalog));
    TRY(group.policies, policy_ids_member(body, catalog));
    answer = user_group_json(group, catalog);
    return identity::Changes{.groups = {group}};
  };
  CO_TRY(co_await store.change(edit, call.client_context()));
  co_return answer;
}

JsonTask update_group(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"description", "role", "gid"}));
  if (body.empty()) co_return Error(Errc::invalid_argument, "give a role, a description or a gid");
  identity::Id id = 0;
  json answer;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    TRY(const identity::Group* const stored, catalog.find_group(call.name));
    id = stored->id;
    identity::Group group = *stored;
    TRY(apply_group_settings(body, group));
    answer = user_group_json(group, catalog);
    return identity::Changes{.groups = {group}};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  if (has_member(body, "gid")) CO_TRY(co_await ShareStore(call).update_group(id, false));
  co_return answer;
}

JsonTask change_members(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"add", "remove"}));
  CO_TRY(const auto added, name_list_member(body, "add"));
  CO_TRY(auto names, name_list_member(body, "remove"));
  names.insert(names.end(), added.begin(), added.end());
  if (names.empty() || names.size() > kMaxMemberChanges)
    co_return Error(Errc::invalid_argument, fmt::format("name 1 to {} users to add or remove", kMaxMemberChanges));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::Group* const group, catalog->find_group(call.name));
  CO_TRY(check_has_local_members(*group));
  // A mistyped name must change nobody.
  for (const std::string& name : names) {
    CO_TRY(object::check_directory_name("a user", name));
    if (name == access::kAdministrator)
      co_return Error(Errc::invalid_argument, "the built-in administrator has no groups");
    if (std::ranges::count(names, name) > 1)
      co_return Error(Errc::invalid_argument, fmt::format("user '{}' is named twice", name));
    CO_TRY(co_await find_named_user(call, name));
  }
  const auto edit = [&](object::User& user) {
    if (user.groups.size() >= identity::kMaxGroupsOfUser)
      std::erase_if(user.groups, [&](identity::Id id) { return catalog->group_with(id) == nullptr; });
    identity::set_member(user.groups, group->id, std::ranges::count(added, user.name) > 0);
    return Result<void>();
  };
  Result<void> changed = co_await call.directory().update_users(names, edit, call.within());
  CO_TRY(co_await ShareStore(call).update_group(group->id, false));
  if (!changed) co_return std::move(changed).error().with_context("only some of the users may have been changed");
  co_return user_group_json(*group, *catalog);
}

JsonTask delete_group(const Call& call) {
  CO_TRY(const identity::CatalogPtr before, co_await read_identity_catalog(call));
  CO_TRY(const identity::Group* const group, before->find_group(call.name));
  // The group goes last, so that the request can be repeated after a failure.
  CO_TRY(co_await ShareStore(call).update_group(group->id, true));
  const identity::Id provider = identity::provider_id_of(group->outside_id);
  CO_TRY(const size_t suspended, co_await suspend_unlinked_users(call, provider, group->id));
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    return identity::Changes{.removed_group = catalog.group_with(group->id) != nullptr ? call.name : ""};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  // Until now, a login could undo a suspension.
  const Result<size_t> again = co_await suspend_unlinked_users(call, provider);
  if (group->gid != 0) CO_TRY(co_await ShareStore(call).update_group(group->id, false));
  if (!again) {
    co_return Error(again.code(),
                    "the group is removed, but users who logged in meanwhile may keep their access; "
                    "run 'cairn oidc update PROVIDER --no-allow-anyone'");
  }
  json answer{{"deleted", call.name}};
  if (const size_t count = std::max(suspended, *again); count > 0)
    answer["warnings"].push_back(
        fmt::format("suspended {} users who are in no linked group; see 'cairn user list'", count));
  co_return answer;
}

}  // namespace

std::vector<Route> user_group_routes() {
  return {
      {"GET", "/v1/groups", kViewers, &list_groups, Input::page},
      {"POST", "/v1/groups", kAdministrators, {&create_group, 201}, Input::body},
      {"GET", "/v1/groups/{}", kViewers, &show_group},
      {"DELETE", "/v1/groups/{}", kAdministrators, &delete_group},
      {"POST", "/v1/groups/{}/update", kAdministrators, &update_group, Input::body},
      {"POST", "/v1/groups/{}/members", kAdministrators, &change_members, Input::body},
  };
}

}  // namespace cairn::admin
