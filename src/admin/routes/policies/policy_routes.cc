// Named policies, and who has them.
#include <fmt/format.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/page.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/object_members.h"
#include "base/time.h"
#include "object/directory.h"
#include "object/policy_warnings.h"

namespace cairn::admin {
namespace {

std::map<identity::Id, std::vector<std::string>> groups_by_policy(const identity::Catalog& catalog) {
  std::map<identity::Id, std::vector<std::string>> all;
  for (const auto& [name, group] : catalog.groups()) {
    for (const identity::Id id : group.policies) all[id].push_back(name);
  }
  return all;
}

json named_policy_json(const identity::NamedPolicy& policy, const std::vector<std::string>& groups) {
  return {{"name", policy.name}, {"groups", groups}, {"created_unix_ns", policy.created_unix_ns}};
}

Result<void> check_policy_is_unused(std::string_view policy, const char* kind,
                                    const std::vector<std::string>& holders) {
  if (holders.empty()) return {};
  return Error(
      Errc::condition_failed,
      fmt::format("policy '{0}' is attached to {1} '{2}'{3}; first run 'cairn policy detach {0} --{1} {2}'", policy,
                  kind, holders.front(), holders.size() > 1 ? fmt::format(" and {} more", holders.size() - 1) : ""));
}

Result<void> change_attachment(identity::Ids& ids, const identity::Catalog& catalog, std::string_view name,
                               bool attached) {
  if (!attached && name == identity::kMissingPolicy) {
    std::erase_if(ids, [&](identity::Id id) { return catalog.policy_with(id) == nullptr; });
    return {};
  }
  TRY(const identity::NamedPolicy* const policy, catalog.find_policy(name));
  if (identity::set_member(ids, policy->id, attached) || attached) return {};
  // A success would read as a revocation, though the user may have the policy through a group.
  return Error(Errc::not_found,
               fmt::format("policy '{0}' is not attached there; 'cairn policy show {0}' shows who has it", name));
}

JsonTask list_policies(const Call& call) {
  CO_TRY(Page page, Page::parse(call.request));
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  auto groups = groups_by_policy(*catalog);
  for (const auto& [name, policy] : catalog->policies()) {
    if (page.take(name)) page.add(named_policy_json(policy, groups[policy.id]));
  }
  co_return page.answer("policies");
}

JsonTask show_policy(const Call& call) {
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(const identity::NamedPolicy* const policy, catalog->find_policy(call.name));
  json answer = named_policy_json(*policy, groups_by_policy(*catalog)[policy->id]);
  answer["policy"] = policy->text;
  CO_TRY(answer["users"], co_await users_with(call, &object::User::policies, policy->id));
  co_return answer;
}

JsonTask store_policy(const Call& call, const json& body, identity::NamedPolicy policy, bool is_new) {
  CO_TRY(const std::string text, policy_of(body, access::Policy::Kind::identity));
  CO_TRY(const auto warnings, co_await object::policy_warnings(call.api.objects, text, "", call.within()));
  json answer;
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    const auto stored = catalog.find_policy(policy.name);
    if (is_new && stored) return naming("policy", policy.name, Error(Errc::already_exists));
    if (!is_new && !stored) return stored.error();
    if (stored) policy = **stored;
    TRY(check_replaced_policy(body, policy.text));
    policy.text = text;
    answer = named_policy_json(policy, groups_by_policy(catalog)[policy.id]);
    return identity::Changes{.policies = {policy}};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  answer["warnings"] = warnings;
  co_return answer;
}

JsonTask create_policy(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "policy"}));
  identity::NamedPolicy policy{.id = call.directory().catalog().new_id(),
                               .created_unix_ns = call.api.wall_clock.unix_ns()};
  CO_TRY(policy.name, text_member(body, "name", kMaxNameBytes));
  CO_TRY(object::check_directory_name("a policy", policy.name));
  co_return co_await store_policy(call, body, std::move(policy), true);
}

JsonTask update_policy(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"policy", "replaces"}));
  co_return co_await store_policy(call, body, {.name = call.name}, false);
}

JsonTask delete_policy(const Call& call) {
  CO_TRY(const identity::CatalogPtr before, co_await read_identity_catalog(call));
  CO_TRY(const identity::NamedPolicy* const policy, before->find_policy(call.name));
  CO_TRY(const auto users, co_await users_with(call, &object::User::policies, policy->id));
  CO_TRY(check_policy_is_unused(call.name, "user", users));
  const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
    TRY(check_policy_is_unused(call.name, "group", groups_by_policy(catalog)[policy->id]));
    return identity::Changes{.removed_policy = catalog.policy_with(policy->id) != nullptr ? call.name : ""};
  };
  CO_TRY(co_await call.directory().catalog().change(edit, call.client_context()));
  co_return json{{"deleted", call.name}};
}

JsonTask set_attached(const Call& call, bool attached) {
  CO_TRY(const json body, parse_body(call.request, {"user", "group"}));
  CO_TRY(const UserOrGroup holder, UserOrGroup::parse(body));
  object::Directory& directory = call.directory();
  if (holder.is_group) {
    const auto edit = [&](const identity::Catalog& catalog) -> Result<identity::Changes> {
      TRY(const identity::Group* const stored, catalog.find_group(holder.name));
      identity::Group group = *stored;
      TRY(change_attachment(group.policies, catalog, call.name, attached));
      return identity::Changes{.groups = {group}};
    };
    CO_TRY(co_await directory.catalog().change(edit, call.client_context()));
  }
  CO_TRY(const identity::CatalogPtr current, co_await read_identity_catalog(call));
  if (!holder.is_group) {
    CO_TRY(co_await find_named_user(call, holder.name));
    const auto edit = [&](object::User& user) {
      return change_attachment(user.policies, *current, call.name, attached);
    };
    CO_TRY(co_await directory.update_user(holder.name, edit, call.within()));
  }
  const identity::NamedPolicy missing{.name = call.name};
  const identity::NamedPolicy* const policy = current->find_policy(call.name).value_or(&missing);
  co_return named_policy_json(*policy, groups_by_policy(*current)[policy->id]);
}

JsonTask attach_policy(const Call& call) { return set_attached(call, true); }

JsonTask detach_policy(const Call& call) { return set_attached(call, false); }

}  // namespace

std::vector<Route> policy_routes() {
  return {
      {"GET", "/v1/policies", kViewers, &list_policies, Input::page},
      {"POST", "/v1/policies", kAdministrators, {&create_policy, 201}, Input::body},
      {"GET", "/v1/policies/{}", kViewers, &show_policy},
      {"DELETE", "/v1/policies/{}", kAdministrators, &delete_policy},
      {"POST", "/v1/policies/{}/update", kAdministrators, &update_policy, Input::body},
      {"POST", "/v1/policies/{}/attach", kAdministrators, &attach_policy, Input::body},
      {"POST", "/v1/policies/{}/detach", kAdministrators, &detach_policy, Input::body},
  };
}

}  // namespace cairn::admin
