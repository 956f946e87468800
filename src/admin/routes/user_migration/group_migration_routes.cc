#include "admin/routes/user_migration/group_migration_routes.h"

#include <fmt/format.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/migration_step.h"
#include "base/time.h"
#include "migration/minio_policy.h"
#include "object/directory.h"

namespace cairn::admin {
namespace {

struct MinioGroup {
  identity::CatalogStore& store;
  int64_t now_unix_ns;
  std::string name{};
  std::map<std::string, std::string> documents{};

  // The record that an earlier run has made, or a new one.
  template <typename Record>
  Result<Record> adopt(const char* what, const std::string& its_name, const Result<const Record*>& stored) const {
    TRY(object::check_directory_name(what, its_name));
    if (!stored) return Record{store.new_id(), its_name, now_unix_ns, kMinioSource + its_name};
    if ((*stored)->outside_id == kMinioSource + its_name) return **stored;
    return Error(Errc::already_exists, fmt::format("Cairn already has {} '{}' of its own", what, its_name));
  }

  Result<identity::Changes> plan(const identity::Catalog& catalog, MigrationStep& step) const {
    step.replaced.clear();
    const auto old = catalog.find_group(name);
    TRY(identity::Group group, adopt("a group", name, old));
    std::erase_if(group.policies, [&](identity::Id id) {
      const identity::NamedPolicy* attached = catalog.policy_with(id);
      return attached != nullptr && attached->outside_id.starts_with(kMinioSource);
    });
    identity::Changes changes;
    for (const auto& document : documents) {
      TRY(std::string text, migration::user_policy_of_minio({document}, "", step.findings));
      if (text.empty()) continue;
      TRY(identity::NamedPolicy policy, adopt("a policy", document.first, catalog.find_policy(document.first)));
      identity::set_member(group.policies, policy.id, true);
      if (policy.text == text) continue;
      if (!policy.text.empty()) step.replaced.push_back(fmt::format("policy '{}'", policy.name));
      policy.text = std::move(text);
      changes.policies.push_back(std::move(policy));
    }
    if (group.policies.size() > identity::kMaxAttachedPolicies)
      return Error(Errc::too_large, fmt::format("a group has at most {} policies", identity::kMaxAttachedPolicies));
    if (old && (*old)->policies == group.policies) return changes;
    if (old) step.replaced.emplace_back("policies");
    changes.groups.push_back(std::move(group));
    return changes;
  }
};

nlohmann::json flattened_group(const Error& why) {
  MigrationStep step;
  step.findings.note(why.message() + "; its members get its policies as their own");
  return step.outcome("skip");
}

JsonTask migrate_minio_group(const Call& call) {
  CO_TRY(const nlohmann::json body, parse_body(call.request, {"name", "policies", "dry_run"}));
  MigrationStep step;
  MinioGroup group{call.directory().catalog(), call.api.wall_clock.unix_ns()};
  CO_TRY(step.dry_run, flag_member(body, "dry_run"));
  CO_TRY(group.name, text_member(body, "name", kMaxBodyBytes));
  CO_TRY(group.documents, documents_member(body, "policies"));
  CO_TRY(const identity::CatalogPtr before, co_await read_identity_catalog(call));
  const auto edit = [&](const identity::Catalog& catalog) { return group.plan(catalog, step); };
  if (const auto planned = edit(*before); !planned) co_return flattened_group(planned.error());
  if (!step.dry_run) CO_TRY(co_await group.store.change(edit, call.client_context()));
  // A new group that replaces the policy of others needs consent, too.
  co_return step.outcome_if(before->groups().contains(group.name) || !step.replaced.empty());
}

}  // namespace

std::vector<Route> group_migration_routes() {
  return {
      {"POST", "/v1/migrate/minio/group", kAdministrators, &migrate_minio_group, Input::body},
  };
}

}  // namespace cairn::admin
