#include "identity/catalog.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/printable.h"

namespace cairn::identity {

void Catalog::add(const Group& group) {
  groups_by_id_[group.id] = &(groups_[group.name] = group);
  if (!group.outside_id.empty()) set_member(groups_by_outside_id_[group.outside_id], group.id, true);
  if (group.gid != 0) groups_by_gid_[group.gid] = group_with(group.id);
}

Result<void> Catalog::check_gid(const Group& group) const {
  const auto other = groups_by_gid_.find(group.gid);
  if (other == groups_by_gid_.end() || other->second->id == group.id) return {};
  return Error(Errc::already_exists, fmt::format("group '{}' has the gid {}", other->second->name, group.gid));
}

Result<void> Catalog::add(NamedPolicy policy, const Catalog& previous) {
  if (const NamedPolicy* known = previous.policy_with(policy.id); known != nullptr && known->text == policy.text) {
    policy.parsed = known->parsed;
  } else {
    TRY(access::Policy parsed, access::Policy::parse(policy.text, access::Policy::Kind::identity));
    policy.parsed = std::make_shared<access::Policy>(std::move(parsed));
  }
  NamedPolicy& stored = policies_[policy.name];
  stored = std::move(policy);
  policies_by_id_[stored.id] = {&stored, index_->add(stored.parsed)};
  return {};
}

Result<const Group*> Catalog::find_group(std::string_view name) const {
  if (const auto found = groups_.find(name); found != groups_.end()) return &found->second;
  return Error(Errc::not_found, fmt::format("no group '{}'; 'cairn group list' shows all", printable(name)));
}

Result<const NamedPolicy*> Catalog::find_policy(std::string_view name) const {
  if (const auto found = policies_.find(name); found != policies_.end()) return &found->second;
  return Error(Errc::not_found, fmt::format("no policy '{}'; 'cairn policy list' shows all", printable(name)));
}

const Group* Catalog::group_with(Id id) const {
  const auto found = groups_by_id_.find(id);
  return found == groups_by_id_.end() ? nullptr : found->second;
}

const NamedPolicy* Catalog::policy_with(Id id) const {
  const auto found = policies_by_id_.find(id);
  return found == policies_by_id_.end() ? nullptr : found->second.policy;
}

std::vector<std::string> Catalog::group_names(const Ids& ids) const {
  std::vector<std::string> names;
  for (const Id id : ids) {
    if (const Group* group = group_with(id)) names.push_back(group->name);
  }
  std::ranges::sort(names);
  return names;
}

std::vector<std::string> Catalog::policy_names(const Ids& ids) const {
  std::vector<std::string> names;
  for (const Id id : ids) {
    const NamedPolicy* policy = policy_with(id);
    names.push_back(policy != nullptr ? policy->name : kMissingPolicy);
  }
  std::ranges::sort(names);
  return names;
}

Result<ProviderPtr> Catalog::find_provider(std::string_view name, ProviderKind kind) const {
  const auto found = providers_.find(name);
  if (found != providers_.end() && found->second->kind == kind) return found->second;
  return Error(Errc::not_found, fmt::format("no provider '{}'; 'cairn {} list' shows all", printable(name),
                                            kind == ProviderKind::oidc ? "oidc" : "ldap"));
}

ProviderPtr Catalog::provider_with(Id id) const {
  for (const auto& [name, provider] : providers_) {
    if (provider->id == id) return provider;
  }
  return nullptr;
}

Ids Catalog::linked_groups(const Provider& provider, const std::vector<std::string>& subjects) const {
  Ids ids;
  for (const std::string& subject : subjects) {
    const auto found = groups_by_outside_id_.find(provider.outside_id(subject));
    if (found == groups_by_outside_id_.end()) continue;
    for (const Id id : found->second) set_member(ids, id, true);
  }
  return ids;
}

Rights Catalog::rights_of(const Ids& group_ids, const Ids& policy_ids) const {
  Rights rights;
  access::AttachedPolicies attached{.index = index_, .slots = std::vector<bool>(index_->size())};
  size_t count = 0;
  const auto attach = [&](const Ids& ids) {
    count += ids.size();
    for (const Id id : ids) {
      if (const auto found = policies_by_id_.find(id); found != policies_by_id_.end()) {
        attached.slots[found->second.slot] = true;
      } else {
        attached.incomplete = true;
      }
    }
  };
  attach(policy_ids);
  for (const Id id : group_ids) {
    const Group* group = group_with(id);
    if (group == nullptr) continue;
    rights.role = std::max(rights.role, group->role);
    attach(group->policies);
  }
  if (count > 0) rights.policies = std::make_shared<access::AttachedPolicies>(std::move(attached));
  return rights;
}

}  // namespace cairn::identity
