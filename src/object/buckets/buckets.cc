#include "object/buckets/buckets.h"

#include "base/reason.h"
#include "client/pagers.h"
#include "control/pools.h"
#include "object/buckets/config_record.h"
#include "object/commits/freeze.h"
#include "object/commits/retry_budget.h"
#include "object/index/ranges.h"
#include "object/keys.h"
#include "object/lost_keys.h"
#include "object/placement/groups.h"
#include "reactor/backoff.h"

namespace cairn::object {
namespace {

constexpr Duration kBucketCacheTime = seconds(10);
constexpr Duration kSplitWait = milliseconds(50);

Error no_bucket() { return {Errc::not_found, Reason::no_bucket, "bucket"}; }

}  // namespace

Task<Result<std::optional<Buckets::Found>>> Buckets::find(std::string name, CallContext context) {
  CO_TRY(auto bytes,
         co_await core_.client.kv_get(core_.client.system_group(), keys::bucket_entry(name), core_.call(context)));
  if (!bytes) co_return std::optional<Found>();
  CO_TRY(auto record, BucketRecord::decode(*bytes));
  co_return std::optional<Found>(Found{.record = std::move(record), .bytes = *std::move(bytes)});
}

Task<Result<std::optional<Buckets::Found>>> Buckets::find_whole(std::string name, CallContext context) {
  CO_TRY(auto found, co_await find(name, context));
  if (!found) co_return found;
  const Ref ref = ref_of(found->record);
  CO_TRY(const auto state, co_await core_.client.kv_get(ref.group, keys::bucket_state(ref.id), core_.call(context)));
  if (state) co_return found;
  forget(name);
  CO_TRY(co_await drop_stale_entry(std::move(name), *std::move(found), context));
  co_return std::optional<Found>();
}

Task<Result<void>> Buckets::drop_entry(std::string name, std::string bytes, CallContext context, Commit commit) {
  commit.require_unchanged(Guard::record, keys::bucket_entry(name), std::move(bytes));
  commit.erase(keys::bucket_entry(name));
  // Blocked: somebody else has done it, which is as good.
  CO_TRY(co_await commit.run_repeatable(core_, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  co_return Result<void>{};
}

Task<Result<Buckets::Ref>> Buckets::resolve(std::string name, CallContext context) {
  std::optional<Ref> ref;
  if (const auto cached = cache_.find(name); cached != cache_.end()) {
    const Cached& entry = cached->second;
    const bool wanted = context.bucket.is_zero() || context.bucket == entry.ref.id;
    if (wanted && entry.state_until > core_.loop.now()) co_return entry.ref;
    if (wanted && entry.until > core_.loop.now()) {
      CO_TRY(ref, co_await load(name, entry.ref.id, entry.until, context));
    }
  }
  if (!ref) CO_TRY(co_await refresh(std::move(name), ref.emplace(), context));
  co_return *std::move(ref);
}

Task<Result<bool>> Buckets::refresh(std::string name, Ref& ref, CallContext context) {
  CO_TRY(auto found, co_await find(name, context));
  std::optional<Ref> now;
  if (found) {
    CO_TRY(now, co_await load(name, found->record.id, core_.loop.now() + kBucketCacheTime, context));
  }
  if (!now) forget(name);
  if (found && !now) CO_TRY(co_await drop_stale_entry(std::move(name), *std::move(found), context));
  if (!now || (!context.bucket.is_zero() && now->id != context.bucket)) co_return no_bucket();
  const bool changed = now->id != ref.id;
  ref = *std::move(now);
  co_return changed;
}

Task<Result<BucketInfo>> Buckets::create(BucketInfo info, BucketConfig config, CallContext context) {
  const std::string name = info.name;
  CO_TRY(control::PoolId pool, pool_by_name(core_.client.map(), info.pool));
  info.data_pool.reset();
  if (core_.client.map().code_of(pool))
    info.data_pool = std::exchange(pool, core_.client.map().pools[pool.value].index_pool);
  CO_TRY(make_bucket({}, info, config));
  CO_TRY(check_config_change({}, config));
  const uint64_t mark = protects_objects(config) ? 1 : 0;  // see mark_protected()
  CO_TRY(const std::string config_bytes, (ConfigRecord{.revision = 1, .config = std::move(config)}.encode()));
  const engine::GroupId system = core_.client.system_group();
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(const auto found, co_await find_whole(name, context));
    if (found) co_return Error(Errc::already_exists, "bucket");
    Commit entry;
    CO_TRY(co_await guard_container_name(entry, info, context));
    info.created_unix_ns = core_.wall.unix_ns();
    const Id128 id = control::new_keyed_id(core_.client.map(), pool, Id128::random(core_.loop.rng()));
    name_pools(core_.client.map(), id, info);
    const BucketRecord record{.id = id, .info = info, .revision = mark};
    const Ref ref = ref_of(record);
    CO_TRY(co_await register_index_group(core_, ref.group, context));
    Commit state;
    state.put(keys::bucket_state(ref.id),
              BucketRecord{.id = ref.id, .info = info, .revision = 1, .counted = true}.encode());
    state.put(keys::config(ref.id), config_bytes);
    if (const uint64_t loss = repair_.loss_of(id); loss != 0)
      state.put(keys::space_prefix(keys::kRepairMarks, id), std::to_string(loss));
    const auto stored = co_await state.run(core_.client, ref.group, mem::Purpose::client, budget.deadline());
    // With another id, so that a lost attempt that applies late can't bring a removed bucket's state back.
    if (!stored && budget.take(stored.code())) continue;
    if (!stored) co_return stored.error();

    entry.require_absent(Guard::record, keys::bucket_entry(name));
    entry.put(keys::bucket_entry(name), record.encode());
    const auto blocked = co_await entry.run_repeatable(core_, system, mem::Purpose::client, context.deadline);
    if (blocked && !*blocked) {
      CO_TRY(co_await load(name, ref.id, core_.loop.now() + kBucketCacheTime, context));
      co_return record.info;
    }
    if (!blocked && client::outcome_unknown(blocked.code())) co_return blocked.error();
    Commit undo;
    undo.erase(keys::bucket_state(ref.id));
    undo.erase(keys::config(ref.id));
    undo.erase(keys::space_prefix(keys::kRepairMarks, ref.id));
    (void)co_await undo.run_repeatable(core_, ref.group, mem::Purpose::internal, context.deadline);
    if (!blocked) co_return blocked.error();
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many concurrent changes to the bucket; try again later");
}

Task<Result<BucketInfo>> Buckets::head(std::string name, CallContext context) {
  Ref ref;
  CO_TRY(co_await refresh(std::move(name), ref, context));
  co_return ref.state->record.info;
}

Task<Result<void>> Buckets::remove(std::string name, CallContext context) {
  using Verdict = Emptiness::Verdict;
  Backoff split(core_.loop, {kSplitWait}, context.deadline, context.cancel);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(const auto listed, co_await find(name, context));
    // A note beside an entry is about an earlier bucket of this name, and stays until that loss is accepted.
    std::optional<std::string> earlier_loss;
    if (listed && repair_.loss_of(listed->record.id) != 0) {
      CO_TRY(earlier_loss, co_await core_.client.kv_get(core_.client.system_group(),
                                                        std::string(keys::kLostBuckets) + name, core_.call(context)));
    }
    CO_TRY(auto found, co_await find_whole(name, context));
    if (!found) {
      forget(name);
      // Only its name had outlived the loss of its group.
      if (!listed || repair_.loss_of(listed->record.id) == 0) co_return no_bucket();
      if (!earlier_loss) CO_TRY(co_await accept_lost_bucket(core_, name, core_.call(context)));
      co_return Result<void>{};
    }
    const Ref ref = ref_of(found->record);
    if (!context.bucket.is_zero() && ref.id != context.bucket) co_return no_bucket();
    CO_TRY(co_await repair_.ensure(ref.id, context));
    // Cheap, and right in nearly all cases: a full bucket is not frozen first.
    CO_TRY(const Emptiness first_look, co_await check_empty(core_, ref.id, false, context));
    if (first_look.verdict == Verdict::not_empty) co_return Error(Errc::condition_failed, "bucket");

    Freeze freeze(core_, ref.group, ref.id);
    CO_TRY(const auto missing, co_await freeze.take(Guard::bucket, keys::bucket_state(ref.id), context));
    if (missing) continue;  // gone meanwhile: look again
    const Result<Emptiness> frozen = co_await check_empty(core_, ref.id, true, context);
    if (!frozen || frozen->verdict != Verdict::empty) {
      co_await freeze.thaw(context);
      if (!frozen) co_return frozen.error();
      if (frozen->verdict == Verdict::not_empty) co_return Error(Errc::condition_failed, "bucket");
      // A split ends as soon as it finds no more keys to move.
      CO_TRY(co_await split.wait());
      continue;
    }
    Commit decide;
    decide.erase(keys::bucket_state(ref.id));
    decide.erase(keys::config(ref.id));
    decide.erase(keys::space_prefix(keys::kBucketConversions, ref.id));
    decide.erase(keys::space_prefix(keys::kRepairMarks, ref.id));
    for (const std::string_view tag : {keys::kReplicationScans, keys::kPulls, keys::kFinishedPulls, keys::kHasReplicas,
                                       keys::kReplicaAudits, keys::kLostReplicas})
      decide.erase(keys::space_prefix(tag, ref.id));
    freeze.end_with(decide);
    const GarbageRecord garbage{.bucket = ref.id, .bucket_uploads = true, .next_range = frozen->second_range};
    decide.put(keys::garbage(core_.wall.unix_ns(), ref.id), garbage.encode());
    CO_TRY(const auto blocked,
           co_await decide.run_repeatable(core_, ref.group, mem::Purpose::internal, context.deadline));
    if (blocked) {  // we were taken for dead
      CO_TRY(co_await core_.pause(attempt + 1, context.cancel));
      continue;
    }
    forget(name);
    CO_TRY(co_await drop_entry(name, std::move(found->bytes), context));
    // Somebody who looked it up in between took it for lost.
    if (!earlier_loss && repair_.loss_of(ref.id) != 0)
      (void)co_await accept_lost_bucket(core_, name, core_.call(context));
    co_await core_.settle();
    co_return Result<void>{};
  }
  co_return Error(Errc::busy, "too many concurrent changes to the bucket; try again later");
}

Task<Result<std::vector<BucketInfo>>> Buckets::list(CallContext context) {
  std::vector<BucketInfo> out;
  const kv::ScanOptions range = keys::starting_with(keys::kBuckets);
  for (client::KeyPager pages(core_.client, core_.client.system_group(), range); pages.more();) {
    CO_TRY(const auto items, co_await pages.next(core_.call(context)));
    for (const kv::KeyValue& item : items) {
      CO_TRY(auto record, BucketRecord::decode(item.value));
      name_pools(core_.client.map(), record.id, record.info);
      out.push_back(std::move(record.info));
    }
  }
  co_return out;
}

}  // namespace cairn::object
