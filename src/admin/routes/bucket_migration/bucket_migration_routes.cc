// MinIO's buckets. They have no owners there, so they become the administrator's, and users reach them by their
// policies.
#include <fmt/format.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/input.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "admin/routes/migration_step.h"
#include "admin/routes/object_members.h"
#include "gateway/s3/names.h"
#include "migration/minio_bucket.h"
#include "object/directory.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

using object::BucketConfig;

bool blocks_policy(const BucketConfig& config, const std::string& text) {
  if (text.empty() || !config.public_access_block || !config.public_access_block->block_public_policy) return false;
  const auto policy = access::Policy::parse(text, access::Policy::Kind::bucket);
  return policy && policy->is_public();
}

void note_expirations(const BucketConfig& config, migration::Findings& findings) {
  for (const object::LifecycleRule& rule : config.lifecycle) {
    if (!rule.enabled || (!rule.expire_days && !rule.expire_unix_s && !rule.noncurrent_days)) continue;
    findings.note(fmt::format(
        "lifecycle rule '{}' also deletes the matching objects or versions that the bucket already has", rule.id));
  }
}

// The copy decrypts each object and encrypts it again, so only the key's name must be the same.
Task<Result<void>> provide_encryption_key(const Call& call, MigrationStep& step, std::string name) {
  const auto known = co_await call.directory().master_keys().find(name, call.within());
  if (known) co_return Result<void>();
  if (known.code() != Errc::not_found) co_return known.error();
  step.findings.note(fmt::format("the encryption key '{}' is created, with new key material", name));
  if (step.dry_run) co_return Result<void>();
  const auto added = co_await call.directory().master_keys().create(name, call.within());
  co_return added.code() == Errc::already_exists ? Result<void>() : added;
}

Task<Result<void>> replace_settings(const Call& call, MigrationStep& step, object::BucketPtr old, BucketConfig wanted) {
  if (blocks_policy(old->config, wanted.policy)) {
    step.findings.omit("its policy is public, which the public access block of the existing bucket forbids");
    wanted.policy = old->config.policy;
  }
  if (wanted.versioning != old->config.versioning &&
      (old->config.versioning == object::Versioning::enabled || wanted.versioning == object::Versioning::off))
    step.findings.note("the existing bucket keeps its versioning, which a migration never switches off");
  BucketConfig copy = old->config;
  step.replaced = migration::adopt_settings(copy, wanted);
  if (std::ranges::count(step.replaced, "lifecycle rules") > 0) note_expirations(wanted, step.findings);
  if (step.dry_run || step.replaced.empty()) co_return Result<void>();
  const auto edit = [&](object::BucketInfo& /*info*/, BucketConfig& config) {
    migration::adopt_settings(config, wanted);
    return Result<void>();
  };
  CO_TRY(
      naming("bucket", old->info.name, co_await call.api.objects.update_bucket(old->info.name, edit, call.within())));
  co_return Result<void>();
}

JsonTask migrate_minio_bucket(const Call& call) {
  CO_TRY(const json body, parse_body(call.request, {"name", "files", "pool", "dry_run"}));
  MigrationStep step;
  object::BucketInfo info;
  CO_TRY(step.dry_run, flag_member(body, "dry_run"));
  CO_TRY(info.name, text_member(body, "name", kMaxBodyBytes));
  CO_TRY(info.pool, text_member(body, "pool", kMaxNameBytes));
  CO_TRY(const auto files, documents_member(body, "files"));
  if (has_member(body, "pool") && std::ranges::count(call.api.objects.pools(), info.pool) == 0)
    co_return naming("pool", info.pool, Error(Errc::not_found));
  if (const auto valid = s3::check_bucket_name(info.name); !valid)
    co_return step.skip(std::string(valid.error().message()));

  const auto old = co_await call.api.objects.find_bucket(info.name, call.within());
  if (!old && old.code() != Errc::not_found) co_return old.error();
  if (old && (*old)->info.user != access::kAdministrator)
    co_return step.skip(
        fmt::format("Cairn already has this bucket, and it belongs to the user '{}'", (*old)->info.user));
  if (old && !info.pool.empty() && (*old)->info.pool != info.pool)
    step.findings.note(fmt::format("the existing bucket stays in the pool '{}'", (*old)->info.pool));
  CO_TRY(const auto webhooks, co_await call.directory().list_webhooks(call.within()));
  std::set<std::string> webhook_names;
  for (const object::Secret& webhook : webhooks) webhook_names.insert(webhook.name);

  BucketConfig wanted = migration::bucket_config_of_minio(info.name, files, webhook_names, step.findings);
  if (wanted.encryption.mode == object::EncryptionMode::named_key)
    CO_TRY(co_await provide_encryption_key(call, step, wanted.encryption.key));
  if (old) {
    CO_TRY(co_await replace_settings(call, step, *old, std::move(wanted)));
  } else if (!step.dry_run) {
    CO_TRY(naming("bucket", info.name, co_await call.api.objects.add_bucket(info, std::move(wanted), call.within())));
  }
  co_return step.outcome_if(old.has_value());
}

}  // namespace

std::vector<Route> bucket_migration_routes() {
  return {
      {"POST", "/v1/migrate/minio/bucket", kAdministrators, &migrate_minio_bucket, Input::body},
  };
}

}  // namespace cairn::admin
