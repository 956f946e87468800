#include "object/index/splitter.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "client/outages.h"
#include "client/pagers.h"
#include "control/pools.h"
#include "control/sealed_message.h"
#include "object/commits/freeze.h"
#include "object/index/key_mover.h"
#include "object/keys.h"
#include "object/placement/groups.h"
#include "object/small_data.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

// At most 8 MiB of small objects.
constexpr uint64_t kStepRecords = 512;
constexpr uint64_t kCommitsPerRequest = 64;
// On one reactor. Splits that have begun are resumed regardless, because writers may be waiting for them.
constexpr size_t kSplitsAtATime = 2;
constexpr size_t kMaxWaitingRanges = 1024;
// Every step makes the commits in flight in its range retry.
constexpr Duration kStepPause = milliseconds(2);
constexpr Duration kSplitRetryPause = milliseconds(200);
constexpr uint32_t kSplitRetries = 10;

// In another group of the same pool, if there is one.
Id128 new_range_id(const Core& core, engine::GroupId source) {
  const control::ClusterMap& map = core.client.map();
  const control::PoolId pool = map.groups.at(source.value).pool;
  for (;;) {
    const Id128 id = control::new_keyed_id(map, pool, Id128::random(core.loop.rng()));
    if (map.group_of_key(id) != source || map.pools[pool.value].groups.size() == 1) return id;
  }
}

size_t step_records(const Core& core, int64_t versions_to_move) {
  return std::min({kStepRecords, static_cast<uint64_t>(versions_to_move), core.index_limits.versions / 8 + 1});
}

}  // namespace

void sometimes_request_split(const Core& core, Commit& commit, Id128 range) {
  const uint64_t one_in = std::clamp<uint64_t>(core.index_limits.versions / 16, 1, kCommitsPerRequest);
  if (core.loop.rng().below(one_in) == 0) commit.put(keys::split_request(range), "");
}

Task<Result<int64_t>> IndexSplitter::excess(const BucketRecord& record) {
  CO_TRY(const Usage written, co_await usage_.sum_of_range(record.id, context()));
  const int64_t versions = written.versions + record.range.received.versions;
  if (versions <= 0) co_return 0;
  // The bytes of small objects aren't counted apart. This is their upper bound.
  const auto average = static_cast<uint64_t>(
      std::clamp<int64_t>((written.version_bytes + record.range.received.bytes) / versions, 1, kSmallObjectBytes));
  const auto limit = static_cast<int64_t>(std::min(core_.index_limits.versions, core_.index_limits.bytes / average));
  co_return versions > limit ? limit / 2 : 0;
}

Task<Result<void>> IndexSplitter::request_if_large(BucketRecord record) {
  CO_TRY(const int64_t to_move, co_await excess(record));
  if (to_move == 0 && record.counted) co_return Result<void>{};
  Commit commit;
  commit.put(keys::split_request(record.id), "");
  co_return co_await commit.run_unless_blocked(core_, core_.client.group_of_key(record.id), deadline());
}

Task<Result<void>> IndexSplitter::poll(engine::GroupId group) {
  Result<void> first_error;
  for (client::KeyPager pages(core_.client, group, keys::starting_with(keys::kSplitRequests)); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.background_call()));
    for (const kv::KeyValue& item : items) {
      Result<void> done = co_await look_at(keys::bucket_of(item.key));
      if (!done && first_error) first_error = std::move(done);
    }
  }
  co_return first_error;
}

Task<Result<void>> IndexSplitter::look_at(Id128 id) {
  if (running_.contains(id)) co_return Result<void>{};
  CO_TRY(const auto range, co_await read_range(core_, id, core_.background_call()));
  if (!range) co_return co_await drop_request(id, range);
  if (range->record.range.target.is_zero() && range->record.range.source.is_zero()) {
    CO_TRY(const int64_t to_move, co_await excess(range->record));
    if (to_move == 0 && range->record.counted) co_return co_await drop_request(id, range);
    if (running_.size() - failing_ >= kSplitsAtATime) {
      if (waiting_.size() < kMaxWaitingRanges && std::ranges::count(waiting_, id) == 0) waiting_.push_back(id);
      co_return Result<void>{};
    }
  }
  running_.insert(id);
  core_.background.spawn(&IndexSplitter::run, this, id);
  co_return Result<void>{};
}

Task<Result<void>> IndexSplitter::drop_request(Id128 id, const std::optional<StoredRange>& range) {
  Commit commit;
  commit.require_unchanged(Guard::bucket, keys::bucket_state(id), range ? std::optional(range->bytes) : std::nullopt);
  commit.erase(keys::split_request(id));
  co_return co_await commit.run_unless_blocked(core_, core_.client.group_of_key(id), deadline());
}

Task<Result<void>> IndexSplitter::drop_if_abandoned(StoredRange target) {
  CO_TRY(const auto source, co_await read_range(core_, target.record.range.source, core_.background_call()));
  if (source && source->record.range.target == target.record.id) co_return Result<void>{};
  // The split has ended. If it gave the target any keys, then the target's record has changed.
  Commit commit;
  target.require_unchanged(commit);
  commit.erase(keys::bucket_state(target.record.id));
  commit.erase(keys::split_request(target.record.id));
  co_return co_await commit.run_unless_blocked(core_, target.group, deadline());
}

Task<void> IndexSplitter::run(Id128 id) {
  const engine::GroupId group = core_.client.group_of_key(id);
  Backoff backoff(core_.loop, {kSplitRetryPause}, Time::never(), context().cancel);
  for (uint32_t failures = 0; core_.client.is_near(group) && !context().cancel.cancelled();) {
    failing_ += failures > 0 ? 1 : 0;
    const Result<bool> more = co_await advance(id);
    failing_ -= failures > 0 ? 1 : 0;
    if (more && !*more) break;
    failures = more ? 0 : failures + 1;
    if (failures > kSplitRetries) {
      LOG(warn, "group {}: can't split a bucket's index; retrying later: {}", group.value, more.error().to_string());
      break;
    }
    if (!more) (void)co_await backoff.wait();
  }
  running_.erase(id);
  while (!waiting_.empty() && running_.size() - failing_ < kSplitsAtATime && !context().cancel.cancelled()) {
    const Id128 next = waiting_.front();
    waiting_.pop_front();
    if (core_.client.is_near(core_.client.group_of_key(next)) && running_.insert(next).second)
      core_.background.spawn(&IndexSplitter::run, this, next);
  }
}

Task<Result<bool>> IndexSplitter::advance(Id128 id) {
  CO_TRY(auto source, co_await read_range(core_, id, core_.background_call()));
  if (source && buckets_.repair().loss_of(id) != 0) {
    CO_TRY(co_await buckets_.repair().ensure(source->bucket(), context()));
    CO_TRY(source, co_await read_range(core_, id, core_.background_call()));
  }
  if (!source) co_return false;
  IndexRange& range = source->record.range;
  if (!range.source.is_zero()) {
    CO_TRY(co_await drop_if_abandoned(*std::move(source)));
    co_return false;
  }
  if (range.target.is_zero()) co_return co_await begin_split(*std::move(source));
  if (std::exchange(range.cancelled, false)) CO_TRY(co_await close_target(*source));
  if (!range.moving_begin.empty()) {
    if (range.end != range.moving_begin) co_return co_await hand_over(*std::move(source));
    KeyMover mover(core_, *source);
    CO_TRY(co_await mover.erase());
    CO_TRY(co_await extend_target(*source));
    // Stored with the next change of the record.
    range.moving_begin.clear();
    range.moving_end.clear();
    range.moving = {};
    CO_TRY(co_await core_.loop.sleep(kStepPause, context().cancel));
  }
  co_return co_await begin_step(*std::move(source));
}

Task<Result<bool>> IndexSplitter::begin_split(StoredRange source) {
  const Id128 id = source.record.id;
  if (!source.record.counted) {
    CO_TRY(co_await usage_.count_page(std::move(source), context()));
    co_return true;
  }
  CO_TRY(const int64_t to_move, co_await excess(source.record));
  std::optional<std::string> first_step;
  if (to_move > 0) {
    CO_TRY(first_step, co_await find_step_begin(core_, source, step_records(core_, to_move)));
  }
  if (!first_step) {
    CO_TRY(co_await drop_request(id, source));
    co_return false;
  }
  source.record.range.target = new_range_id(core_, source.group);
  // The request stays, and the next poll tries another group.
  if (!co_await has_all_copies(source.record.range.target)) co_return false;
  source.record.range.versions_to_move = to_move;
  CO_TRY(co_await register_index_group(core_, core_.client.group_of_key(source.record.range.target), context()));
  Commit commit;
  require_not_frozen(commit, id);
  commit.put(keys::split_request(id), "");
  CO_TRY(const bool begun, co_await source.store(core_, std::move(commit), deadline()));
  if (!begun) CO_TRY(co_await thaw_range(core_, source.bucket(), id, context()));
  co_return begun;
}

Task<Result<bool>> IndexSplitter::begin_step(StoredRange source) {
  IndexRange& range = source.record.range;
  std::optional<std::string> begin;
  if (range.versions_to_move > 0) {
    CO_TRY(begin, co_await find_step_begin(core_, source, step_records(core_, range.versions_to_move)));
  }
  const Result<void> ready = begin ? co_await prepare_target(source) : Result<void>();
  // A lost response is no reason to give a target up.
  if (ready.code() == Errc::closed || ready.code() == Errc::cancelled) co_return ready.error();
  if (!begin || !ready) {
    if (!ready)
      LOG(debug, "bucket {}: an index split ends early: {}", source.record.info.name, ready.error().to_string());
    CO_TRY(co_await end_split(std::move(source)));
    co_return ready.has_value();
  }
  range.moving_begin = *std::move(begin);
  range.moving_end = range.end;
  CO_TRY(co_await source.store(core_, {}, deadline()));
  co_return true;
}

// Before each step, so that no key has to wait for a group that is full or takes no writes.
Task<Result<void>> IndexSplitter::prepare_target(const StoredRange& source) {
  const IndexRange& range = source.record.range;
  CO_TRY(const auto existing, co_await read_range(core_, range.target, core_.background_call()));
  Commit commit;
  if (!existing) {
    if (range.next == range.target) co_return Error(Errc::not_found, "the new range is gone");
    const BucketRecord record{
        .id = range.target,
        .info = {.name = source.record.info.name},
        .counted = true,
        .range = {.bucket = source.bucket(), .end = range.end, .next = range.next, .source = source.record.id}};
    commit.require_absent(Guard::bucket, keys::bucket_state(record.id));
    commit.put(keys::bucket_state(record.id), record.encode());
  }
  commit.put_data(keys::split_request(range.target), "");
  CO_TRY(co_await commit.run(core_.client, core_.client.group_of_key(range.target), mem::Purpose::client, deadline()));
  co_return Result<void>{};
}

Task<bool> IndexSplitter::has_all_copies(Id128 range) {
  return core_.client.await_copies(core_.client.group_of_key(range), core_.loop.now(), context().cancel);
}

Task<Result<bool>> IndexSplitter::cancel_step(StoredRange source) {
  IndexRange& range = source.record.range;
  range.moving_begin.clear();
  range.moving_end.clear();
  range.versions_to_move = 0;
  range.cancelled = true;
  CO_TRY(co_await source.store(core_, {}, deadline()));
  co_return true;
}

Task<Result<void>> IndexSplitter::close_target(const StoredRange& source) {
  for (;;) {
    CO_TRY(auto target, co_await read_range(core_, source.record.range.target, core_.background_call()));
    if (!target) co_return Result<void>{};
    IndexRange& range = target->record.range;
    if (range.closed) co_return co_await KeyMover::erase_between(core_, *target, "", range.begin);
    range.closed = true;
    range.copied_from.clear();
    CO_TRY(co_await target->store(core_, {}, deadline()));
  }
}

Task<Result<bool>> IndexSplitter::hand_over(StoredRange source) {
  const uint64_t loss = buckets_.repair().loss_of(source.record.id);
  KeyMover mover(core_, source);
  const Result<IndexSize> copied = co_await mover.copy();
  if (!copied && !client::is_unreachable(copied.code())) co_return copied.error();
  if (!co_await has_all_copies(source.record.range.target)) co_return co_await cancel_step(std::move(source));
  if (loss != buckets_.repair().loss_of(source.record.id)) co_return true;
  CO_TRY(const IndexSize moved, copied);
  IndexRange& range = source.record.range;
  range.end = range.moving_begin;
  range.next = range.target;
  range.moving = moved;
  range.received = {range.received.versions - moved.versions, range.received.bytes - moved.bytes};
  range.versions_to_move -= moved.versions;
  CO_TRY(const bool stored, co_await source.store(core_, {}, deadline()));
  if (stored) core_.metrics.index_moved.add(static_cast<uint64_t>(moved.versions));
  co_return true;
}

Task<Result<void>> IndexSplitter::extend_target(const StoredRange& source) {
  const IndexRange& from = source.record.range;
  for (;;) {
    CO_TRY(StoredRange target,
           co_await read_linked_range(core_, source.bucket(), from.target, core_.background_call()));
    IndexRange& range = target.record.range;
    if (!range.begins_after({from.moving_begin})) co_return Result<void>{};
    range.source = {};
    range.copied_from.clear();
    range.begin = from.moving_begin;
    range.received = {range.received.versions + from.moving.versions, range.received.bytes + from.moving.bytes};
    // A change of the configuration may have passed the source before the target was linked.
    target.record.revision = std::max(target.record.revision, source.record.revision);
    Commit commit;
    commit.put(keys::split_request(from.target), "");
    CO_TRY(const bool stored, co_await target.store(core_, std::move(commit), deadline()));
    if (stored) co_return Result<void>{};
  }
}

Task<Result<void>> IndexSplitter::end_split(StoredRange source) {
  IndexRange& range = source.record.range;
  const bool has_moved_keys = range.next == range.target;
  if (has_moved_keys) {
    Commit start;
    start.require_present(Guard::bucket, keys::bucket_state(source.bucket()));
    start.put(keys::bound(keys::kRangeStarts, source.bucket(), range.end), control::id_bytes(range.target));
    CO_TRY(co_await start.run_unless_blocked(core_, core_.client.group_of_key(source.bucket()), deadline()));
  }
  const engine::GroupId group = core_.client.group_of_key(std::exchange(range.target, {}));
  range.versions_to_move = 0;
  CO_TRY(const bool stored, co_await source.store(core_, {}, deadline()));
  if (stored && has_moved_keys) {
    core_.metrics.index_splits.add();
    LOG(info, "bucket {}: split an index range of group {}; the new range is in group {}", source.record.info.name,
        source.group.value, group.value);
  }
  co_return Result<void>{};
}

}  // namespace cairn::object
