#include "object/replication/checks/audit.h"

#include <algorithm>
#include <map>
#include <utility>

#include "object/keys.h"
#include "object/replication/marks.h"
#include "object/replication/prefix_owner.h"
#include "object/replication/remote_versions.h"
#include "object/replication/send/nested_keys.h"

namespace cairn::object {
namespace {

// The limits of one round.
constexpr size_t kAuditedPages = 16;
constexpr size_t kAuditLookups = 256;
// For each page of the bucket. The remote also has the versions that were deleted here.
constexpr size_t kAuditedRemotePages = 8;

// An earlier version can have the same ETag, such as a Swift link with another target.
bool looks_like_replica(const remote::ListEntry& entry, const ObjectInfo& info) {
  if (unquoted_etag(entry.etag) != info.etag) return false;
  const VersionId id = parse_version(entry.version_id).value_or(kNullVersion);
  if (id != kNullVersion && id != imported_sequence(info)) return id > imported_sequence(info);
  return entry.modified_unix_s >= info.modified_unix_ns / seconds(1).ns;
}

// Swift's POST renews a version's date, and can change what a large object returns.
bool precedes_version(const ImportedVersion& copy, const ObjectInfo& info) {
  return std::pair(copy.sequence, copy.modified_unix_ns) < std::pair(imported_sequence(info), info.modified_unix_ns);
}

class ReplicaAudit {
 public:
  ReplicaAudit(ReplicationContext& context, std::string& last_key) : context_(context), last_key_(last_key) {}

  // Returns whether a replica is missing.
  Task<Result<bool>> run(BucketPtr bucket) {
    CO_TRY(link_, co_await context_.connect(bucket, bucket->config.replication.remote, context_.call(bucket->id)));
    // Earlier releases wrote no record. A full remote can still be audited.
    const Result<void> owned = co_await claim_prefix(&link_, /*takes_over=*/false);
    if (owned.code() == Errc::condition_failed) co_return owned.error();
    for (size_t i = 0; i < kAuditedPages; ++i) {
      CO_TRY(ListResult page,
             co_await context_.store.list_versions(link_.name(), {.start_after = last_key_}, link_.call));
      std::erase_if(page.objects, [](const ObjectInfo& info) {
        return !info.latest || info.delete_marker || info.replication.state != ReplicationState::completed;
      });
      if (!page.objects.empty()) CO_TRY(co_await list_current(page.objects.back().key));
      for (const ObjectInfo& info : page.objects) {
        // A listing proves no loss: ETags may differ, and MinIO may end one early that starts after a key.
        if (const auto listed = listed_.find(info.key);
            listed == listed_.end() || !looks_like_replica(listed->second, info)) {
          if (lookups_++ == kAuditLookups) co_return false;
          CO_TRY(const bool missing, co_await is_missing(&info));
          if (missing) co_return true;
        }
        last_key_ = info.key;
      }
      last_key_ = page.truncated ? page.next : "";
      if (!page.truncated) break;
    }
    co_return false;
  }

 private:
  Task<Result<void>> list_current(std::string up_to) {
    listed_.clear();
    remote::ListOptions options{.start_after = last_key_};
    for (size_t i = 0; i < kAuditedRemotePages; ++i) {
      Result<remote::ListPage> page = co_await link_.client->list_versions(options, link_.call.cancel);
      // The remote may refuse the key to start after. The lookups meet any other error too.
      if (!page && is_lasting_failure(page.error())) break;
      if (!page) co_return page.error();
      for (const remote::ListEntry& entry : page->entries) {
        if (entry.is_latest && !entry.is_delete_marker) listed_.emplace(entry.key, entry);
      }
      if (page->cursor.empty() || (!page->entries.empty() && page->entries.back().key >= up_to)) break;
      options.cursor = std::move(page->cursor);
    }
    co_return Result<void>();
  }

  Task<Result<bool>> has_copy(const ObjectInfo* info) {
    Result<RemoteKey> found = co_await list_remote_key(&link_, info->key);
    if (!found && found.code() != Errc::not_found) co_return found.error();
    if (!found || found->versions.empty() || found->versions.front().entry.is_delete_marker) co_return false;
    note_server_kind(link_, found->versions.front().entry.version_id);
    const Result<void> listed = co_await require_listed(&link_, info->key);
    if (listed.code() == Errc::unsupported) co_return false;
    CO_TRY(listed);
    for (RemoteVersion& version : found->versions) {
      const remote::ListEntry& entry = version.entry;
      const bool is_top = &version == &found->versions.front();
      if (entry.is_delete_marker || (entry.size != info->size && !is_top)) continue;
      const bool same_etag = unquoted_etag(entry.etag) == info->etag;
      if (is_top && looks_like_replica(entry, *info)) co_return true;
      const Result<void> known = co_await identify(&link_, info->key, &version);
      if (known.code() == Errc::not_found) continue;
      if (!known) co_return known.error();
      if (version.origin && outranks_from_future(*version.origin, *info, context_.core.wall.unix_ns())) co_return false;
      if (entry.size != info->size) continue;
      const bool same_origin_etag = version.origin && version.origin->etag == info->etag;
      // A pull would not make an earlier version with the same data current.
      if (same_origin_etag && precedes_version(*version.origin, *info)) continue;
      const bool is_recent = entry.modified_unix_s >= info->modified_unix_ns / seconds(1).ns;
      if (same_origin_etag || (same_etag && ((is_top && is_recent) || version.origin))) co_return true;
      // A client wrote it at the remote, and a pull brought it here.
      if (!version.origin &&
          (fingerprint(entry) == info->replication.original || entry.version_id == format_version(info->sequence)))
        co_return true;
    }
    co_return false;
  }

  Task<Result<bool>> is_missing(const ObjectInfo* info) {
    CO_TRY(const auto record, co_await context_.objects.find_at(link_.name(), info->key, info->sequence, link_.call));
    if (!record || replication_rule_for(link_.bucket->config, info->key, *record) == nullptr) co_return false;
    CO_TRY(const bool is_there, co_await has_copy(info));
    if (is_there) co_return false;
    // The key may have been deleted since the listing.
    const Result<ObjectInfo> current = co_await context_.store.head(link_.name(), info->key, link_.call);
    if (!current && current.code() != Errc::not_found) co_return current.error();
    co_return current.has_value() && current->version == info->version &&
        current->replication.state == ReplicationState::completed;
  }

  ReplicationContext& context_;
  std::string& last_key_;
  ReplicationLink link_;
  std::map<std::string, remote::ListEntry> listed_;  // the remote's current versions, by key
  size_t lookups_ = 0;
};

}  // namespace

Task<Result<void>> audit_replicas(ReplicationContext* context, std::string name) {
  const Core& core = context->core;
  CO_TRY(const BucketPtr bucket, co_await context->store.find_bucket(std::move(name), context->call()));
  const ReplicationConfig& config = bucket->config.replication;
  if (std::ranges::none_of(config.rules, &ReplicationRule::enabled)) co_return Result<void>();
  const engine::GroupId group = core.client.group_of_key(bucket->id);
  const std::string key = keys::space_prefix(keys::kReplicaAudits, bucket->id);
  CO_TRY(const auto stored, co_await core.client.kv_get(group, key, core.background_call()));
  ReplicationJob job = stored ? ReplicationJob::decode(*stored).value_or(ReplicationJob()) : ReplicationJob();
  ReplicaAudit audit(*context, job.key);
  const Result<bool> missing = co_await audit.run(bucket);
  job.progress.failed = missing ? 0 : job.progress.failed + 1;
  job.progress.obstacle = missing ? "" : describe_failure(missing.error());
  Commit commit;
  commit.require_present(Guard::bucket, keys::bucket_state(bucket->id));
  // A scan erases these records. One that is running may not have reached the missing key yet.
  commit.require_absent(Guard::record, keys::space_prefix(keys::kReplicationScans, bucket->id));
  commit.put(key, job.encode());
  if (missing && *missing) commit.put(keys::space_prefix(keys::kLostReplicas, bucket->id), "");
  co_return co_await commit.run_unless_blocked(core, group, core.background_call().deadline);
}

}  // namespace cairn::object
