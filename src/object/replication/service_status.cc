// What ReplicationService reports of a bucket.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "client/pagers.h"
#include "object/keys.h"
#include "object/replication/service.h"

namespace cairn::object {
namespace {

constexpr uint64_t kMostCountedMarks = 10'000;
constexpr size_t kListedFailures = 10;
constexpr uint64_t kReportedAuditFailures = 2;  // in a row

bool rules_cover_all(const ReplicationConfig& config) {
  bool has_unfiltered = false;
  for (const ReplicationRule& rule : config.rules) {
    if (!rule.enabled) continue;
    if (rule.named_key_objects != true || (rule.existing_objects != true && !config.scans_all)) return false;
    has_unfiltered |= rule.prefix.value_or("").empty() && rule.tags.empty();
  }
  return has_unfiltered;
}

}  // namespace

Task<Result<void>> ReplicationService::count_marks(std::string prefix, uint64_t revision, ReplicationStatus* status,
                                                   CallContext context) {
  const bool of_failed = prefix.starts_with(keys::kFailedMarks);
  const engine::GroupId group = core_.client.group_of_key(keys::bucket_of(prefix));
  for (kv::ScanOptions options = keys::starting_with(prefix);;) {
    // Each range is still asked for a few, so that no kind of mark is hidden behind many of the other.
    const bool is_last = status->pending + status->failed >= kMostCountedMarks;
    if (is_last) options.max_items = kListedFailures;
    client::KeyPager pages(core_.client, group, options);
    CO_TRY(const auto items, co_await pages.next(core_.call(context)));
    for (const kv::KeyValue& item : items) {
      CO_TRY(const ReplicationMark mark, ReplicationMark::decode(item.value));
      if (of_failed && mark.revision == revision) {
        if (status->failed++ < kListedFailures) status->failures.push_back({keys::key_at(item.key), mark.error});
        continue;
      }
      // The mark's age does not tell for how long an existing or failed version has had no copy.
      if (mark.revision != 0) status->scanning = true;
      if (status->pending++ == 0 || mark.unix_ns < status->oldest_pending_unix_ns)
        status->oldest_pending_unix_ns = mark.unix_ns;
      if (status->last_error.empty()) status->last_error = mark.error;
    }
    status->truncated |= pages.more() && is_last;
    if (!pages.more() || is_last) co_return Result<void>();
    options = pages.rest();
  }
}

Task<Result<ReplicationStatus>> ReplicationService::status(std::string bucket, CallContext context) {
  CO_TRY(const Buckets::Ref ref, co_await context_.buckets.resolve(bucket, context));
  const ReplicationConfig& config = ref.config().replication;
  ReplicationStatus out{.bucket = bucket,
                        .configured = std::ranges::any_of(config.rules, &ReplicationRule::enabled),
                        .remote = config.remote,
                        .allowed_remote = config.allowed_remote,
                        .covers_all = rules_cover_all(config)};
  if (ref.config().versioning == Versioning::off) co_return out;
  CO_TRY(out.pull, co_await pull_of(bucket, context));
  if (config.rules.empty()) co_return out;
  // In the order in which work moves, so that none is missed: from the scan to pending to failed, and to later ranges.
  CO_TRY(const auto scan, co_await read_job(keys::kReplicationScans, ref.id, context));
  if (scan) {
    out.scanning = true;
    out.scanned = scan->progress.versions;
    out.last_error = scan->progress.obstacle;
  }
  for (Id128 id = ref.id; !id.is_zero();) {
    for (const std::string_view tag : {keys::kPendingMarks, keys::kFailedMarks})
      CO_TRY(co_await count_marks(keys::space_prefix(tag, id), ref.state->config_revision, &out, context));
    CO_TRY(const auto has_replicas,
           co_await core_.client.kv_get(core_.client.group_of_key(id), keys::space_prefix(keys::kHasReplicas, id),
                                        core_.call(context)));
    if (has_replicas) out.covers_all = false;
    CO_TRY(const StoredRange range, co_await read_linked_range(core_, ref.id, id, core_.call(context)));
    id = range.record.range.next;
  }
  CO_TRY(const auto audit, co_await read_job(keys::kReplicaAudits, ref.id, context));
  // Without writes, nothing else notices that the remote's bucket or key is gone.
  if (out.configured && audit && audit->progress.failed >= kReportedAuditFailures) {
    out.covers_all = false;
    if (out.last_error.empty()) out.last_error = "the replicas can't be checked: " + audit->progress.obstacle;
  }
  CO_TRY(const auto lost,
         co_await core_.client.kv_get(core_.client.group_of_key(ref.id),
                                      keys::space_prefix(keys::kLostReplicas, ref.id), core_.call(context)));
  if (lost) {
    out.covers_all = false;
    out.has_lost_replicas = true;
    out.last_error = "the remote has lost objects; run cairn replication resync";
  }
  // The pending marks that were not read may be a scan's.
  out.scanning |= out.truncated && out.pending > 0;
  if (out.last_error.empty() && !out.failures.empty()) out.last_error = out.failures.front().error;
  co_return out;
}

Task<Result<std::vector<ReplicationStatus>>> ReplicationService::statuses(CallContext context) {
  CO_TRY(const std::vector<BucketInfo> buckets, co_await context_.store.list_buckets(context));
  std::vector<ReplicationStatus> all;
  for (const BucketInfo& bucket : buckets) {
    // One unavailable group must not use up the time of all.
    CallContext one = context;
    one.deadline = std::min(context.deadline, core_.loop.now() + seconds(5));
    Result<ReplicationStatus> found = co_await status(bucket.name, one);
    if (context.cancel.cancelled()) co_return context.cancel.reason();
    if (found.code() == Errc::not_found) continue;
    all.push_back(found ? *std::move(found)
                        : ReplicationStatus{.bucket = bucket.name, .last_error = describe_failure(found.error())});
  }
  // Last, because a lookup replaces a lost bucket's entry with a note.
  const kv::ScanOptions notes = keys::starting_with(keys::kLostBuckets);
  for (client::KeyPager pages(core_.client, core_.client.system_group(), notes); pages.more();) {
    CallContext last = context;
    last.deadline = core_.loop.now() + seconds(5);  // Unavailable buckets may have used up the caller's time.
    CO_TRY(const auto items, co_await pages.next(core_.call(last)));
    for (const kv::KeyValue& item : items) {
      const std::string name = item.key.substr(keys::kLostBuckets.size());
      const auto at = std::ranges::lower_bound(all, name, {}, &ReplicationStatus::bucket);
      if (at != all.end() && at->bucket == name) continue;
      all.insert(
          at, ReplicationStatus{
                  .bucket = name,
                  .last_error = fmt::format(
                      "the bucket is lost; run 'cairn backup restore --all', or 'cairn bucket accept-loss {}'", name)});
    }
  }
  co_return all;
}

}  // namespace cairn::object
