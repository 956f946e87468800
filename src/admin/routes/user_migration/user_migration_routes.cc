// MinIO's users and service accounts. A user of MinIO is also an access key, so it becomes a limited user with a key of
// its name. A service account becomes a further key of its user.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/access_keys/access_key_routes.h"
#include "admin/routes/groups.h"
#include "admin/routes/identity_members.h"
#include "admin/routes/migration_step.h"
#include "admin/routes/object_members.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routes/user_migration/group_migration_routes.h"
#include "admin/secrets.h"
#include "base/iso8601.h"
#include "base/printable.h"
#include "base/time.h"
#include "migration/minio_policy.h"
#include "object/directory.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

using StoredKey = object::ObjectStore::AccessKey;

constexpr std::string_view kServiceAccountNote = "MinIO service account";
constexpr size_t kMaxAccountNameBytes = 200;

// Cairn's own "admin" can't be limited.
std::string name_of_minio_user(const std::string& name) {
  return name == access::kAdministrator ? "minio-admin" : name;
}

// MinIO's secrets may have any character, and clients must be able to keep theirs.
Result<void> check_minio_credentials(const StoredKey& key) {
  TRY(check_access_key(key.access_key));
  if (key.secret_key.size() >= 8 && key.secret_key.size() <= 128) return {};
  return Error(Errc::invalid_argument, "a secret key must have 8 to 128 bytes");
}

// The named groups, and those of the user that don't come from MinIO.
Result<identity::Ids> groups_after_migration(const identity::Catalog& catalog, const object::UserPtr& old,
                                             const std::vector<std::string>& names, bool dry_run) {
  identity::Ids ids = old ? old->groups : identity::Ids();
  std::erase_if(ids, [&](identity::Id id) {
    const identity::Group* group = catalog.group_with(id);
    return group != nullptr && group->outside_id.starts_with(kMinioSource);
  });
  for (const std::string& name : names) {
    const auto group = catalog.find_group(name);
    // A dry run has not created the group. No group has the id 0, so it shows as a change.
    if (!group && !dry_run) return group.error();
    identity::set_member(ids, group ? (*group)->id : 0, true);
  }
  return ids;
}

std::string taken_by(const StoredKey& key) {
  return fmt::format("the access key '{}' already belongs to the user '{}'", key.access_key, key.user);
}

Task<Result<std::optional<StoredKey>>> key_if_any(const Call& call, std::string name) {
  auto key = co_await call.api.objects.get_access_key(std::move(name), call.within());
  if (key) co_return std::optional(*std::move(key));
  if (key.code() == Errc::not_found) co_return std::optional<StoredKey>();
  co_return key.error();
}

Task<Result<object::UserPtr>> user_if_any(const Call& call, std::string name) {
  auto user = co_await call.directory().find_user(std::move(name), call.within());
  if (user.code() == Errc::not_found) co_return object::UserPtr();
  co_return user;
}

// Adds what differs to `step`.
Task<Result<void>> replace_key(const Call& call, MigrationStep& step, std::optional<StoredKey> old, StoredKey key) {
  const size_t before = step.replaced.size();
  if (old && (old->secret_key != key.secret_key || old->user_id != key.user_id))
    step.replaced.emplace_back("secret key");
  if (old && (old->policy != key.policy || old->restricted)) step.replaced.emplace_back("key policy");
  if (step.dry_run || (old && step.replaced.size() == before)) co_return Result<void>();
  if (old) CO_TRY(co_await call.api.objects.remove_access_key(key.access_key, call.within()));
  key.created_unix_ns = call.api.wall_clock.unix_ns();
  CO_TRY(naming("access key", key.access_key, co_await call.api.objects.put_access_key(key, call.within())));
  co_return Result<void>();
}

// Whether an interrupted migration has left the user without its own key. Otherwise it is somebody else.
Task<Result<bool>> awaits_its_key(const Call& call, object::UserPtr user) {
  CO_TRY(const auto keys, co_await call.api.objects.list_access_keys(call.within()));
  const auto is_foreign = [&](const StoredKey& key) {
    return key.user == user->name && !key.note.starts_with(kServiceAccountNote);
  };
  co_return user->limited&& std::ranges::none_of(keys, is_foreign);
}

// Returns the user's id.
Task<Result<Id128>> replace_user(const Call& call, MigrationStep& step, object::UserPtr old, object::User wanted) {
  if (old && old->policy != wanted.policy) step.replaced.emplace_back("policy");
  if (old && old->disabled != wanted.disabled) step.replaced.emplace_back("disabled");
  if (old && old->groups != wanted.groups) step.replaced.emplace_back("groups");
  if (old && !old->limited) step.replaced.emplace_back("limited");
  if (step.dry_run || (old && step.replaced.empty())) co_return old ? old->id : Id128();
  const auto edit = [&](object::User& user) {
    user.policy = wanted.policy;
    user.disabled = wanted.disabled;
    user.limited = true;
    user.groups = wanted.groups;
    if (user.disabled && !user.login_secret.empty()) user.login_secret = random_secret_key(call.secrets);
    return Result<void>();
  };
  CO_TRY(const auto user, naming("user", wanted.name,
                                 co_await (old ? call.directory().update_user(wanted.name, edit, call.within())
                                               : call.directory().add_user(wanted, call.within()))));
  if (old && (old->disabled != wanted.disabled || old->groups != wanted.groups))
    CO_TRY(co_await ShareStore(call).update_account(wanted.name, false));
  co_return user.id;
}

JsonTask migrate_minio_user(const Call& call) {
  CO_TRY(const json body,
         parse_body(call.request, {"name", "secret_key", "disabled", "policies", "groups", "dry_run"}));
  MigrationStep step;
  StoredKey key{.note = "MinIO user"};
  object::User wanted{.limited = true};
  CO_TRY(step.dry_run, flag_member(body, "dry_run"));
  CO_TRY(key.access_key, text_member(body, "name", kMaxBodyBytes));
  CO_TRY(key.secret_key, text_member(body, "secret_key", kMaxBodyBytes));
  CO_TRY(wanted.disabled, flag_member(body, "disabled"));
  CO_TRY(const auto policies, documents_member(body, "policies"));
  CO_TRY(auto groups, name_list_member(body, "groups"));

  key.user = wanted.name = name_of_minio_user(key.access_key);
  const std::string former_name = wanted.name == key.access_key ? "" : key.access_key;
  if (const auto valid = object::check_directory_name("a user", wanted.name); !valid)
    co_return step.skip(valid.error().message());
  if (const auto valid = check_minio_credentials(key); !valid) co_return step.skip(valid.error().message());
  const auto policy = migration::user_policy_of_minio(policies, former_name, step.findings);
  wanted.policy = policy.value_or("");
  if (!former_name.empty()) step.findings.note(fmt::format("it is called '{}' here, with the same key", wanted.name));
  if (policy && policy->empty() && groups.empty()) step.findings.note("no policy allows it anything");

  CO_TRY(const object::UserPtr old, co_await user_if_any(call, wanted.name));
  CO_TRY(const auto old_key, co_await key_if_any(call, key.access_key));
  if (old_key && old_key->user != wanted.name) co_return step.skip(taken_by(*old_key));
  if (!policy && !(old && old_key)) co_return step.skip(policy.error().message());
  // Its earlier rights may have been taken away in MinIO.
  if (!policy) step.findings = {.omissions = {policy.error().message() + ", so it loses all its rights"}, .notes = {}};
  if (old && !old_key) {
    CO_TRY(const bool is_same, co_await awaits_its_key(call, old));
    if (!is_same) co_return step.skip(fmt::format("Cairn already has a user '{}', with other keys", wanted.name));
  }
  // The policy that is left out may have denied what a group allows.
  if (!policy) groups.clear();
  CO_TRY(const identity::CatalogPtr catalog, co_await read_identity_catalog(call));
  CO_TRY(wanted.groups, groups_after_migration(*catalog, old, groups, step.dry_run));
  CO_TRY(key.user_id, co_await replace_user(call, step, old, wanted));
  if (old && !old_key) step.replaced.emplace_back("secret key");
  CO_TRY(co_await replace_key(call, step, old_key, std::move(key)));
  co_return step.outcome_if(old != nullptr);
}

JsonTask migrate_minio_key(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"access_key", "secret_key", "parent", "parent_is_root", "name",
                                                    "disabled", "policy", "expires", "dry_run"}));
  MigrationStep step;
  StoredKey key;
  CO_TRY(step.dry_run, flag_member(body, "dry_run"));
  CO_TRY(key.access_key, text_member(body, "access_key", kMaxBodyBytes));
  CO_TRY(key.secret_key, text_member(body, "secret_key", kMaxBodyBytes));
  CO_TRY(const std::string parent, text_member(body, "parent", kMaxBodyBytes));
  CO_TRY(const bool parent_is_root, flag_member(body, "parent_is_root"));
  CO_TRY(const std::string name, text_member(body, "name", kMaxBodyBytes));
  CO_TRY(const bool disabled, flag_member(body, "disabled"));
  CO_TRY(const std::string minio_policy, text_member(body, "policy", kMaxBodyBytes));
  CO_TRY(const std::string expires, text_member(body, "expires", kMaxNameBytes));
  const std::optional<int64_t> expires_unix_ns = parse_iso8601(expires);
  if (!expires.empty() && !expires_unix_ns)
    co_return Error(Errc::invalid_argument, "'expires' must be a time in ISO 8601");
  if (parent.empty()) co_return Error(Errc::invalid_argument, "give the service account's user as 'parent'");

  if (const auto valid = check_minio_credentials(key); !valid) co_return step.skip(valid.error().message());
  if (!parent_is_root) key.user = name_of_minio_user(parent);
  key.note = fmt::format("{}{}{}", kServiceAccountNote, name.empty() ? "" : " ",
                         printable(name.substr(0, kMaxAccountNameBytes)));
  CO_TRY(const auto old, co_await key_if_any(call, key.access_key));
  if (old && old->user != key.user) co_return step.skip(taken_by(*old));
  if (disabled || (expires_unix_ns && *expires_unix_ns <= call.api.wall_clock.unix_ns())) {
    step.findings.note(disabled ? "it is disabled in MinIO, so it gets no key" : "it has expired, so it gets no key");
    if (old && !step.dry_run) CO_TRY(co_await call.api.objects.remove_access_key(key.access_key, call.within()));
    co_return step.outcome(old ? "remove" : "none");
  }
  const auto policy =
      migration::key_policy_of_minio(minio_policy, expires, key.user == parent ? "" : parent, step.findings);
  if (!policy && !old) co_return step.skip(policy.error().message());
  if (!policy) {
    step.findings = {.omissions = {policy.error().message() + ", so its earlier key is removed"}, .notes = {}};
    if (!step.dry_run) CO_TRY(co_await call.api.objects.remove_access_key(key.access_key, call.within()));
    co_return step.outcome("remove");
  }
  key.policy = *policy;
  if (parent_is_root && minio_policy.empty())
    step.findings.note("as a key of the administrator, it has access to every bucket");
  CO_TRY(const object::UserPtr user, co_await user_if_any(call, key.user));
  // A dry run has not created the user.
  if (!user && !step.dry_run) co_return naming("user", key.user, Error(Errc::not_found));
  if (user) key.user_id = user->id;
  CO_TRY(co_await replace_key(call, step, old, std::move(key)));
  co_return step.outcome_if(old.has_value());
}

}  // namespace

std::vector<Route> user_migration_routes() {
  return {
      {"POST", "/v1/migrate/minio/user", kAdministrators, &migrate_minio_user, Input::body},
      {"POST", "/v1/migrate/minio/key", kAdministrators, &migrate_minio_key, Input::body},
  };
}

}  // namespace cairn::admin
