// Catalog: all groups, named policies and identity providers. It is immutable once it is shared.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "access/policy_index.h"
#include "identity/records.h"

namespace cairn::identity {

// Stands for an attached policy that does not exist. No policy can have this name.
inline constexpr const char* kMissingPolicy = "(missing)";

struct Rights {
  std::shared_ptr<const access::AttachedPolicies> policies{};  // null: none
  AdminRole role = AdminRole::none;
};

class Catalog {
 public:
  Catalog() = default;
  Catalog(const Catalog&) = delete;
  Catalog& operator=(const Catalog&) = delete;

  void add(const Group& group);
  void add(const Provider& provider) { providers_[provider.name] = std::make_shared<Provider>(provider); }
  // Parses it, unless `previous` has the same text. Errors: invalid_argument.
  Result<void> add(NamedPolicy policy, const Catalog& previous);

  const std::map<std::string, Group, std::less<>>& groups() const { return groups_; }
  const std::map<std::string, NamedPolicy, std::less<>>& policies() const { return policies_; }
  // Errors of both: not_found.
  Result<const Group*> find_group(std::string_view name) const;
  Result<const NamedPolicy*> find_policy(std::string_view name) const;
  // Null: it has been removed. Its former members may still list it, to no effect.
  const Group* group_with(Id id) const;
  const NamedPolicy* policy_with(Id id) const;
  bool has_gids() const { return !groups_by_gid_.empty(); }
  // Errors: already_exists, if another group has its gid.
  Result<void> check_gid(const Group& group) const;
  // Sorted.
  std::vector<std::string> group_names(const Ids& ids) const;
  std::vector<std::string> policy_names(const Ids& ids) const;

  const std::map<std::string, ProviderPtr, std::less<>>& providers() const { return providers_; }
  // Errors: not_found.
  Result<ProviderPtr> find_provider(std::string_view name, ProviderKind kind) const;
  // Null: it has been removed.
  ProviderPtr provider_with(Id id) const;
  // The groups that stand for these groups of the provider.
  Ids linked_groups(const Provider& provider, const std::vector<std::string>& subjects) const;

  Rights rights_of(const Ids& group_ids, const Ids& policy_ids) const;

 private:
  struct Indexed {
    const NamedPolicy* policy;
    size_t slot;
  };

  std::map<std::string, Group, std::less<>> groups_;
  std::map<std::string, NamedPolicy, std::less<>> policies_;
  std::map<std::string, ProviderPtr, std::less<>> providers_;
  std::unordered_map<std::string, Ids> groups_by_outside_id_;
  std::unordered_map<Id, const Group*> groups_by_id_;
  std::unordered_map<uint32_t, const Group*> groups_by_gid_;
  std::unordered_map<Id, Indexed> policies_by_id_;
  std::shared_ptr<access::PolicyIndex> index_ = std::make_shared<access::PolicyIndex>();
};
using CatalogPtr = std::shared_ptr<const Catalog>;

}  // namespace cairn::identity
