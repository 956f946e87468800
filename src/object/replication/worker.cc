#include "object/replication/worker.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <utility>

#include "base/alarms.h"
#include "base/log.h"
#include "base/printable.h"
#include "client/pagers.h"
#include "kv/prefix_store.h"
#include "object/keys.h"
#include "object/replication/checks/audit.h"
#include "object/replication/job_steps.h"
#include "object/replication/pull/pull_watch.h"
#include "remote/registry.h"

namespace cairn::object {
namespace {

constexpr int64_t kPollsPerReport = 15;
constexpr int64_t kPollsPerAudit = 225;
constexpr Duration kWorryingLag = seconds(900);

void report_unreplicated_buckets(const std::vector<ReplicationStatus>& statuses, Alarms& alarms) {
  constexpr size_t kNamed = 3;
  const std::string code = health_code::kUnreplicatedBuckets;
  size_t count = 0;
  std::string names;
  for (const ReplicationStatus& status : statuses) {
    const bool is_unreadable = status.remote.empty() && !status.last_error.empty();
    if (is_unreadable || status.has_lost_replicas || (status.configured && status.covers_all)) continue;
    if (++count <= kNamed) names += (count == 1 ? "" : ", ") + status.bucket;
  }
  if (count == 0) {
    alarms.clear(code);
    return;
  }
  if (count > kNamed) names += fmt::format(" and {} more", count - kNamed);
  alarms.raise(code, {.code = code,
                      .what = "some buckets have no complete off-site copy: " + printable(names),
                      .danger = "their objects would be lost with the cluster",
                      .cure = "see cairn backup status, and replicate them: cairn replication enable"});
}

}  // namespace

ReplicationWorker::ReplicationWorker(ReplicationContext& context, Replication& replication, LocalGroups local_groups)
    : context_(context), core_(context.core), replication_(replication), local_groups_(std::move(local_groups)) {
  core_.background.spawn(&ReplicationWorker::poll, this);
  core_.background.spawn(&ReplicationWorker::watch, this);
  if (context_.options.remotes != nullptr) core_.background.spawn(&ReplicationWorker::audit_remotes, this);
}

bool ReplicationWorker::leads(engine::GroupId group) const {
  return !context_.call().cancel.cancelled() && std::ranges::count(led_, group) > 0 && core_.client.is_near(group);
}

Task<void> ReplicationWorker::poll() {
  while (co_await core_.loop.sleep_until(core_.next_tick(context_.options.poll), context_.call().cancel)) {
    led_ = led_groups(core_.client, local_groups_);
    for (const engine::GroupId group : led_) {
      // Others report a group that can't be read.
      if (leads(group)) (void)co_await find_work(group);
    }
  }
}

Task<Result<void>> ReplicationWorker::find_work(engine::GroupId group) {
  constexpr size_t kPrefixBytes = keys::kPendingMarks.size() + sizeof(Id128);
  const kv::ScanOptions range{.begin = std::string(keys::kReplicationWork),
                              .end = kv::prefix_end(keys::kReplicationWork),
                              .max_items = 1,
                              .keys_only = true};
  for (client::KeyPager pages(core_.client, group, range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.background_call()));
    if (items.empty()) break;
    const std::string prefix = items.front().key.substr(0, kPrefixBytes);
    if (running_.insert(prefix).second) core_.background.spawn(&ReplicationWorker::work, this, group, prefix);
    pages.skip_to(kv::prefix_end(prefix));
  }
  co_return Result<void>();
}

Task<void> ReplicationWorker::work(engine::GroupId group, std::string prefix) {
  Result<void> done;
  if (prefix.starts_with(keys::kPulls) || prefix.starts_with(keys::kReplicationScans)) {
    done = co_await run_job(group, prefix);
  } else if (prefix.starts_with(keys::kPendingMarks) || prefix.starts_with(keys::kFailedMarks) ||
             prefix.starts_with(keys::kRecheckMarks)) {
    MarkQueue queue(context_, busy_keys_, group, prefix, [this, group] { return leads(group); });
    done = co_await queue.run();
  }
  // The next poll starts it again, and the bucket's status shows what stays undone.
  if (!done) LOG(debug, "group {}: replication is interrupted: {}", group.value, printable(done.error().to_string()));
  running_.erase(prefix);
}

Task<Result<void>> ReplicationWorker::run_job(engine::GroupId group, std::string key) {
  const bool pulls = key.starts_with(keys::kPulls);
  const Id128 bucket = keys::bucket_of(key);
  while (leads(group)) {
    CO_TRY(const auto stored, co_await core_.client.kv_get(group, key, core_.background_call()));
    if (!stored) break;
    CO_TRY(ReplicationJob job, ReplicationJob::decode(*stored));
    Result<void> stepped;
    if (pulls) {
      const Result<bool> completed = co_await watched_pull_step(&context_, bucket, *stored, &job);
      if (completed && !*completed) continue;
      if (!completed) stepped = completed.error();
    } else {
      stepped = co_await scan_step(&context_, bucket, &job);
    }
    if (context_.call().cancel.cancelled()) break;
    job.progress.obstacle = stepped ? "" : describe_failure(stepped.error());
    if (const std::string bytes = job.encode(); bytes != *stored) {
      Commit commit;
      commit.require_unchanged(Guard::record, key, stored);
      job.progress.finished ? commit.erase(key) : commit.put(key, bytes);
      if (job.progress.finished && pulls) commit.put(keys::space_prefix(keys::kFinishedPulls, bucket), bytes);
      CO_TRY(co_await commit.run(core_.client, group, mem::Purpose::internal, core_.background_call().deadline));
    }
    CO_TRY(stepped);
  }
  co_return Result<void>();
}

Task<void> ReplicationWorker::watch() {
  Time next_report;
  bool has_reported_as_leader = false;
  while (co_await core_.loop.sleep_until(core_.next_tick(context_.options.poll), context_.call().cancel)) {
    // A new leader reports at once, or health would call a failing replication healthy meanwhile.
    const bool is_leader = leads(core_.client.system_group());
    if (is_leader == has_reported_as_leader && core_.loop.now() < next_report) continue;
    next_report = core_.next_tick(context_.options.poll * kPollsPerReport);
    Result<std::vector<ReplicationStatus>> statuses;
    if (is_leader) {
      // A cluster without remotes is spared the reading of all its buckets.
      const auto remotes = co_await context_.remotes.list(core_.background_call());
      if (!remotes) continue;
      if (!remotes->empty()) statuses = co_await replication_.statuses(context_.call());
    }
    if (!statuses) continue;
    report(*statuses);
    has_reported_as_leader = is_leader;
  }
}

// A task of its own, so that an unreachable remote delays no report.
Task<void> ReplicationWorker::audit_remotes() {
  while (co_await core_.loop.sleep_until(core_.next_tick(context_.options.poll * kPollsPerAudit),
                                         context_.call().cancel)) {
    if (!leads(core_.client.system_group())) continue;
    const auto remotes = co_await context_.remotes.list(core_.background_call());
    if (!remotes || remotes->empty()) continue;
    const auto buckets = co_await context_.store.list_buckets(context_.call());
    if (!buckets) continue;
    for (const BucketInfo& bucket : *buckets) {
      // After an error, the next round tries again.
      if (leads(core_.client.system_group())) (void)co_await audit_replicas(&context_, bucket.name);
    }
  }
}

void ReplicationWorker::report(const std::vector<ReplicationStatus>& statuses) {
  // A version from a clock that was ahead may have waited for any time.
  const auto lag_ns_of = [now = core_.wall.unix_ns()](const ReplicationStatus& status) {
    return std::abs(now - status.oldest_pending_unix_ns);
  };
  uint64_t pending = 0;
  uint64_t failed = 0;
  const ReplicationStatus* slowest = nullptr;
  const ReplicationStatus* failing = nullptr;
  for (const ReplicationStatus& status : statuses) {
    pending += status.pending;
    failed += status.failed;
    if (status.failed > 0 && failing == nullptr) failing = &status;
    if (status.pending > 0 && (slowest == nullptr || lag_ns_of(status) > lag_ns_of(*slowest))) slowest = &status;
  }
  const int64_t lag_ns = slowest == nullptr ? 0 : lag_ns_of(*slowest);
  context_.metrics.pending.set(static_cast<int64_t>(pending));
  context_.metrics.failed.set(static_cast<int64_t>(failed));
  context_.metrics.lag_seconds.set(lag_ns / seconds(1).ns);
  Alarms* const alarms = context_.options.alarms;
  if (alarms == nullptr) return;
  report_unreplicated_buckets(statuses, *alarms);
  const auto warn = [&](const std::string& code, const std::string& what, const std::string& cure) {
    alarms->raise(code, {.code = code,
                         .what = printable(what),
                         .danger = "these versions have no up-to-date off-site copy",
                         .cure = printable(cure)});
  };
  const auto lost = std::ranges::find_if(statuses, &ReplicationStatus::has_lost_replicas);
  if (lost == statuses.end()) {
    alarms->clear(health_code::kReplicationMissing);
  } else {
    warn(health_code::kReplicationMissing,
         fmt::format("remote {} has lost versions of bucket {}", lost->remote, lost->bucket),
         "check the remote's lifecycle rules, then: cairn replication resync " + lost->bucket);
  }
  // With nothing pending, failed or lost, an error is that of the audit.
  const auto unchecked = std::ranges::find_if(statuses, [](const ReplicationStatus& one) {
    return one.configured && one.pending + one.failed == 0 && !one.scanning && !one.last_error.empty() &&
           !one.has_lost_replicas;
  });
  if (unchecked == statuses.end()) {
    alarms->clear(health_code::kReplicationUnchecked);
  } else {
    warn(health_code::kReplicationUnchecked, fmt::format("bucket {}: {}", unchecked->bucket, unchecked->last_error),
         "repair the remote, then: cairn replication resync " + unchecked->bucket);
  }
  if (failing == nullptr) {
    alarms->clear(health_code::kReplicationFailed);
  } else {
    warn(health_code::kReplicationFailed,
         fmt::format("{} versions can't be replicated; in bucket {}: {}", failed, failing->bucket,
                     failing->failures.front().error),
         "remove the cause, then: cairn replication retry " + failing->bucket);
  }
  // Its oldest version may be among those that were not read.
  const auto backlog = std::ranges::find_if(statuses, [](const auto& one) { return one.truncated && one.pending > 0; });
  if (lag_ns < kWorryingLag.ns && backlog != statuses.end()) {
    warn(health_code::kReplicationDelayed,
         fmt::format("at least {} versions of bucket {} wait for remote {}", backlog->pending, backlog->bucket,
                     backlog->remote),
         "check the remote and its rate limit; see: cairn replication status " + backlog->bucket);
  } else if (lag_ns < kWorryingLag.ns) {
    alarms->clear(health_code::kReplicationDelayed);
  } else {
    warn(health_code::kReplicationDelayed,
         fmt::format("versions of bucket {} have waited {} minutes for remote {}{}{}", slowest->bucket,
                     lag_ns / seconds(60).ns, slowest->remote, slowest->last_error.empty() ? "" : ": ",
                     slowest->last_error),
         "check the remote and its rate limit; see: cairn replication status " + slowest->bucket);
  }
}

}  // namespace cairn::object
