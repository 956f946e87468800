#include "object/background/bucket_worker.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/bounded_clock.h"
#include "base/log.h"
#include "client/losses.h"
#include "client/pagers.h"
#include "object/keys.h"
#include "object/lifecycle.h"

namespace cairn::object {
namespace {

// A multiple of the janitor's periods, so that an idle reactor wakes once for all of them.
constexpr Duration kQueuePoll = seconds(4);
constexpr Duration kBusyQueuePoll = milliseconds(200);
constexpr Duration kBusyFor = seconds(60);
// A node that restarts more often than the interval must still get to its rules.
constexpr Duration kFirstLifecyclePass = seconds(60);
// A node that never returns must not let expired data fill the devices.
constexpr Duration kLongestExpiryDeferral = seconds(int64_t{6} * 3600);

}  // namespace

BucketWorker::BucketWorker(Core& core, ObjectStore& store, Buckets& buckets, UsageCounters& usage, Options options)
    : core_(core),
      store_(store),
      buckets_(buckets),
      usage_(usage),
      local_groups_(std::move(options.local_groups)),
      may_lack_writes_(std::move(options.may_lack_writes)),
      splitter_(core, buckets, usage) {
  Scope& scope = core_.background;
  scope.spawn(&BucketWorker::repeat, this, &BucketWorker::delete_expired, kQueuePoll, kQueuePoll,
              "delete expired objects");
  scope.spawn(&BucketWorker::repeat, this, &BucketWorker::maintain_buckets,
              std::min(kFirstLifecyclePass, options.lifecycle_interval), options.lifecycle_interval,
              "apply lifecycle rules");
  scope.spawn(&BucketWorker::repeat, this, &BucketWorker::restore_buckets, kQueuePoll, kQueuePoll,
              "restore buckets after a loss");
  const Duration split_poll = std::min(kQueuePoll, options.lifecycle_interval);
  scope.spawn(&BucketWorker::repeat, this, &BucketWorker::split_indexes, split_poll, split_poll,
              "split bucket indexes");
  if (options.caller == nullptr) return;
  sender_.emplace(core, store.directory(), *options.caller, std::move(options.region));
  scope.spawn(&BucketWorker::send_events, this, options.replication.alarms);
}

Task<void> BucketWorker::repeat(Step step, Duration first, Duration period, const char* what) {
  std::map<engine::GroupId, Errc> last;
  Duration interval = first;
  while (co_await core_.loop.sleep_until(core_.next_tick(std::exchange(interval, period)), context().cancel)) {
    (void)defers_expiry();  // A deferral must also end while this reactor leads no group.
    for (const engine::GroupId group : led_groups(core_.client, local_groups_)) {
      if (context().cancel.cancelled() || !core_.client.is_near(group)) continue;
      const Result<void> done = co_await (this->*step)(group);
      // Others report a failed device and a missing quorum.
      const bool known = std::exchange(last[group], done.code()) == done.code() || done.code() == Errc::device_fenced ||
                         done.code() == Errc::unavailable || context().cancel.cancelled();
      if (!done && !known) LOG(warn, "group {}: can't {}: {}", group.value, what, done.error().to_string());
    }
  }
}

bool BucketWorker::defers_expiry() {
  if (!may_lack_writes_ || !may_lack_writes_()) {
    deferred_until_ = Time::never();
    return false;
  }
  deferred_until_ = std::min(deferred_until_, core_.loop.now() + kLongestExpiryDeferral);
  return core_.loop.now() < deferred_until_;
}

Task<Result<void>> BucketWorker::delete_expired(engine::GroupId group) {
  if (defers_expiry()) co_return Result<void>{};
  const int64_t now_s = earliest_unix_ns(core_.wall) / 1'000'000'000;
  const kv::ScanOptions options{.begin = std::string(keys::kExpiries), .end = keys::expiry(now_s + 1, {}, {})};
  WriteConditions conditions{.by_lifecycle = true};
  // A current version that has expired counts as missing, and any other must stay.
  conditions.check = [](const ObjectInfo* visible) {
    return visible == nullptr ? Result<void>() : Errc::condition_failed;
  };
  conditions.only_if_stored = true;
  conditions.keeps_noncurrent = true;
  Result<void> first_error;
  std::set<Id128> failed;  // ranges
  for (client::KeyPager pages(core_.client, group, options); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.background_call()));
    for (const kv::KeyValue& item : items) {
      const std::optional<keys::ExpiryKey> expiry = keys::parse_expiry(item.key);
      if (!expiry) co_return Error(Errc::corrupt, "an expiry with a malformed key");
      if (failed.contains(expiry->bucket)) continue;
      // The id in the entry may be an index range's. In another bucket of this name the conditions would do no harm.
      const Result<Removed> removed = co_await store_.remove(item.value, expiry->key, conditions, context());
      if (removed) core_.metrics.expired.add();
      if (removed || removed.code() == Errc::condition_failed || removed.code() == Errc::not_found) continue;
      failed.insert(expiry->bucket);
      if (first_error) first_error = removed.error();
    }
  }
  co_return first_error;
}

Task<Result<void>> BucketWorker::restore_buckets(engine::GroupId group) {
  const uint64_t loss =
      std::max(client::last_loss(core_.client, core_.client.system_group()), client::last_loss(core_.client, group));
  if (loss == 0 || restored_[group] == loss) co_return Result<void>{};
  CO_TRY(co_await for_each_bucket(group, &BucketWorker::restore_bucket));
  restored_[group] = loss;
  co_return Result<void>{};
}

// Looking it up also repairs its index.
Task<Result<void>> BucketWorker::restore_bucket(BucketRecord record) {
  if (!record.range.bucket.is_zero()) co_return Result<void>{};
  CallContext call = context();
  call.bucket = record.id;
  const Result<Buckets::Ref> ref = co_await buckets_.resolve(record.info.name, call);
  if (ref.code() == Errc::not_found) co_return co_await buckets_.restore_entry(std::move(record), call);
  co_return ref ? Result<void>() : ref.error();
}

Task<Result<void>> BucketWorker::for_each_bucket(engine::GroupId group, BucketStep step) {
  Result<void> first_error;
  for (client::KeyPager pages(core_.client, group, keys::starting_with(keys::kBucketStates)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.background_call()));
    for (const kv::KeyValue& item : items) {
      CO_TRY(BucketRecord record, BucketRecord::decode(item.value));
      // One bucket's trouble must not hold up the others.
      Result<void> done = co_await (this->*step)(std::move(record));
      if (!done && done.code() != Errc::not_found && first_error) first_error = std::move(done);
    }
  }
  co_return first_error;
}

Task<Result<void>> BucketWorker::maintain_bucket(BucketRecord record) {
  CallContext call = context();
  call.bucket = record.range.bucket.is_zero() ? record.id : record.range.bucket;
  CO_TRY(co_await usage_.merge({record.id, core_.client.group_of_key(record.id)}, call));
  CO_TRY(co_await restore_bucket(record));
  CO_TRY(const Buckets::Ref ref, co_await buckets_.resolve(record.info.name, call));
  CO_TRY(co_await splitter_.request_if_large(record));
  if (!record.range.source.is_zero() || defers_expiry()) co_return Result<void>{};
  // Each range by itself, so that an unavailable one holds up no other.
  const RangeKeys part{record.id, {record.range.begin, record.range.end}};
  CO_TRY(const uint64_t removed, co_await apply_lifecycle(store_, ref.state->bucket, part, core_.wall, call.cancel));
  core_.metrics.expired.add(removed);
  if (removed > 0) LOG(info, "bucket {}: lifecycle rules expired {} versions and uploads", record.info.name, removed);
  co_return Result<void>{};
}

Task<void> BucketWorker::send_events(Alarms* alarms) {
  std::map<engine::GroupId, Time> busy_until;
  Time next_full_poll{};
  for (bool delivered = false; !context().cancel.cancelled();) {
    std::erase_if(busy_until, [&](const auto& entry) { return entry.second <= core_.loop.now(); });
    const Time next = core_.next_tick(busy_until.empty() ? kQueuePoll : kBusyQueuePoll);
    if (!std::exchange(delivered, false) && !co_await core_.loop.sleep_until(next, context().cancel)) break;
    const bool all = core_.loop.now() >= next_full_poll;
    if (all) next_full_poll = core_.next_tick(kQueuePoll);
    for (const engine::GroupId group : led_groups(core_.client, local_groups_)) {
      if (!core_.client.is_near(group) || (!all && !busy_until.contains(group))) continue;
      // After an error of the group the events are still there for the next poll.
      if (!(co_await sender_->send(group, context())).value_or(false)) continue;
      delivered = true;
      busy_until[group] = core_.loop.now() + kBusyFor;
    }
    if (alarms != nullptr) sender_->report(*alarms);
  }
}

}  // namespace cairn::object
