#include "object/commits/session.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "client/losses.h"
#include "control/cluster_map.h"
#include "object/keys.h"
#include "object/placement/groups.h"
#include "object/records.h"
#include "reactor/deadline.h"

namespace cairn::object {
namespace {

// How long a new session waits to learn which groups take writes. Those that haven't responded by then are avoided.
constexpr Duration kFirstProbeTimeout = milliseconds(250);
// Names that are looked at for one whose data avoids groups that can't take it. With half of them gone the best of
// these has room for some 32 MiB, which is more than most objects and parts.
constexpr int kNamesToChooseFrom = 256;
constexpr uint32_t kChunksToLookAt = 16;
// These bound the probes of one request, whatever the number of groups.
constexpr size_t kSampledGroups = 64;
constexpr size_t kRetriesPerRequest = 16;
constexpr uint32_t kChunksToProbe = 4;
constexpr uint32_t kProbeRounds = 8;
// More sessions than the system group can have forgotten in a loss: each reactor opens one when it starts.
constexpr uint32_t kSessionStride = 1 << 20;
// Higher ones would name the chunks of volumes and files.
constexpr uint32_t kLastSession = (uint32_t{engine::kFirstVersionedTag} << 24) - 1;
// Half of the counter's range, so that it never overflows into the pool's byte.
constexpr uint64_t kCounterStarts = uint64_t{1} << 55;
constexpr size_t kFenceRemovalsAtOnce = 32;

struct FenceRemoval {
  uint32_t session = 0;
  engine::GroupId next{};
  Result<void> outcome{};  // the first error
};

Task<void> remove_next_fences(const Base* base, FenceRemoval* removal, client::CallContext context) {
  while (removal->outcome && removal->next.value < base->client.group_count()) {
    const engine::GroupId group = removal->next;
    ++removal->next;
    if (base->skips_keys(group)) continue;
    Result<void> removed = co_await remove_fence(*base, group, removal->session, context);
    if (removal->outcome) removal->outcome = std::move(removed);
  }
}

// Evenly spread over the pool; all of a small one.
std::vector<engine::GroupId> sample_of_pool(const control::ClusterMap& map, control::PoolId pool) {
  if (map.code_of(pool)) return {};
  const size_t all = map.pools.at(pool.value).groups.size();
  const size_t count = std::min(all, kSampledGroups);
  std::vector<engine::GroupId> sample;
  for (size_t i = 0; i < count; ++i) {
    const auto index = static_cast<uint32_t>(i * all / count);
    sample.push_back(map.pools[pool.value].groups[index]);
  }
  return sample;
}

}  // namespace

Task<Result<DataId>> Session::new_data(control::PoolId pool, CallContext context) {
  // Each time, so that a group that is back is used again soon.
  probe_avoided();
  for (uint32_t round = 1;; ++round) {
    if (!fences_) {
      CO_TRY(co_await opening_.take(1, context.cancel));
      Result<void> opened;
      if (!fences_) opened = co_await open(pool, context);
      opening_.give();
      if (!opened) co_return std::move(opened).error().with_context("opening a write session");
    }
    const DataId id = next_id(pool);
    settled_->note_issued(id);
    if (!std::exchange(is_recording_, true)) core_.background.spawn(&Session::record_settled, this);
    if (avoided_.empty() || round > kProbeRounds || core_.client.map().code_of(pool)) co_return id;
    // A failed device or node takes many groups with it, and the session knows only some of them.
    std::vector<engine::GroupId> unknown;
    for (uint32_t number = 0; number < kChunksToProbe; ++number) {
      const engine::GroupId group = core_.client.group_of_chunk(id.chunk(number));
      if (!probed_.contains(group)) unknown.push_back(group);
    }
    co_await probe_new(unknown, context.cancel);
    if (std::ranges::none_of(unknown, [&](engine::GroupId group) { return avoided_.contains(group); })) co_return id;
  }
}

void Session::leaked(DataId data) {
  clean_ = false;
  if (const std::shared_ptr<SettledData> settled = settled_data(data)) settled->note_leaked(data);
}

Task<void> Session::record_settled() {
  for (bool is_complete = false; fences_ && !is_complete;) {
    // The record lags by one interval, so that each id in it has long reached its writer.
    const std::shared_ptr<Fences> fences = fences_;
    const uint64_t counter = counter_;
    if (!co_await core_.loop.sleep(kSettleInterval, core_.background.token())) break;
    if (fences_ != fences) continue;
    const bool has_writers = settled_->has_holds();
    kv::Batch batch;
    batch.conditions.push_back(
        {.key = keys::session(fences->session()), .kind = kv::Condition::Kind::equals, .value = fences->record()});
    batch.mutations.push_back({keys::settled(fences->session()), encode_settled(settled_->settled_below(counter))});
    const Result<void> stored = co_await core_.client.kv_batch(core_.client.system_group(), std::move(batch),
                                                               mem::Purpose::internal, core_.background_call());
    is_complete = (stored || stored.code() == Errc::condition_failed) && !has_writers && counter_ == counter;
  }
  is_recording_ = false;
}

Task<Result<void>> Session::share_pool(control::PoolId pool, CallContext context) {
  if (shared_pools_.contains(pool)) co_return Result<void>{};
  Commit commit;
  commit.put(keys::shared_pool(pool), "");
  CO_TRY(co_await commit.run_repeatable(core_, core_.client.system_group(), mem::Purpose::internal, context.deadline));
  shared_pools_.insert(pool);
  co_return Result<void>{};
}

Task<CommitOutcome> Session::commit(Commit commit, DataId data, engine::GroupId group, RetryBudget& budget) {
  const std::shared_ptr<Fences> fences = fences_;
  if (!fences || fences->session() != data.session()) co_return CommitOutcome{.blocked = Guard::session};
  CommitOutcome outcome = co_await fences->commit(std::move(commit), group, budget);
  if (outcome.blocked == Guard::session && fences_ == fences) fences_.reset();
  co_return outcome;
}

DataId Session::next_id(control::PoolId pool) {
  static_assert(control::kObjectPoolByte == sizeof(uint32_t));
  const uint64_t pool_bits = uint64_t{pool.value} << 56;
  const DataId next = DataId::make(fences_->session(), pool_bits | counter_);
  if (avoided_.empty() || core_.client.map().code_of(pool)) {
    ++counter_;
    return next;
  }
  const auto can_take = [&](engine::ChunkId chunk) { return !avoided_.contains(core_.client.group_of_chunk(chunk)); };
  DataId best = next;
  uint32_t best_chunks = 0;
  for (int i = 0; i < kNamesToChooseFrom && best_chunks < kChunksToLookAt; ++i) {
    const DataId id = DataId::make(fences_->session(), pool_bits | counter_++);
    uint32_t chunks = 0;
    while (chunks < kChunksToLookAt && can_take(id.chunk(chunks))) ++chunks;
    if (chunks <= best_chunks) continue;
    best = id;
    best_chunks = chunks;
  }
  return best;
}

Task<Result<void>> Session::open(control::PoolId pool, CallContext context) {
  CO_TRY(std::shared_ptr<Fences> fences, co_await reserve_number(context));
  probed_.clear();
  co_await probe_new(sample_of_pool(core_.client.map(), pool), context.cancel);
  fences_ = std::move(fences);
  settled_ = std::make_shared<SettledData>();
  // After an unnoticed rollback the system group gives out a session's number again, while chunks of the first session
  // with that number still exist. A random start keeps their ids apart.
  counter_ = 1 + core_.loop.rng().below(kCounterStarts);
  co_return Result<void>{};
}

Task<void> Session::probe_new(std::vector<engine::GroupId> groups, CancelToken cancel) {
  const auto probes = std::make_shared<Probes>(core_.loop);
  std::erase_if(groups,
                [&](engine::GroupId group) { return !probed_.insert(group).second || probing_.contains(group); });
  probes->running = groups.size();
  if (groups.empty()) co_return;
  for (const engine::GroupId group : groups) {
    avoid(group);
    probing_.insert(group);
    core_.background.spawn(&Session::probe, this, group, probes);
  }
  Deadline soon(core_.loop, core_.loop.now() + kFirstProbeTimeout, cancel);
  (void)co_await probes->ended.wait(soon.token());
}

void Session::probe_avoided() {
  // No iterator is kept, because a probe may end at once.
  for (size_t left = std::min(avoided_.size(), kRetriesPerRequest); left > 0 && !avoided_.empty(); --left) {
    const auto next = avoided_.upper_bound(last_retried_);
    last_retried_ = next == avoided_.end() ? *avoided_.begin() : *next;
    if (probing_.insert(last_retried_).second) core_.background.spawn(&Session::probe, this, last_retried_, nullptr);
  }
}

// A write, because a group on a failed device still serves reads. No session has the number 0.
Task<void> Session::probe(engine::GroupId group, std::shared_ptr<Probes> probes) {
  kv::Batch batch;
  batch.mutations.push_back({keys::fence(0), std::nullopt});
  if (co_await core_.client.kv_batch(group, std::move(batch), mem::Purpose::internal, core_.background_call())) {
    avoided_.erase(group);
  }
  probing_.erase(group);
  if (probes && --probes->running == 0) probes->ended.set();
}

Task<Result<std::shared_ptr<Fences>>> Session::reserve_number(CallContext context) {
  const engine::GroupId group = core_.client.system_group();
  const std::string counter_key(keys::kSessionCounter);
  RetryBudget budget(core_.loop, context.deadline);
  for (uint32_t attempt = 0; attempt < kMaxAttempts; ++attempt) {
    CO_TRY(auto old, co_await core_.client.kv_get(group, counter_key, core_.call(context)));
    uint32_t last = 0;
    if (old) {
      CO_TRY(last, decode_session_counter(*old));
    }
    Commit commit;
    if (client::last_loss(core_.client, group) != 0) {
      const std::string mark_key(keys::kSessionLoss);
      CO_TRY(const auto stored, co_await core_.client.kv_get(group, mark_key, core_.call(context)));
      std::string mark = client::counter_mark(core_.client, group);
      if (const uint64_t strides = client::strides_between(stored, mark); strides > 0) {
        last = static_cast<uint32_t>(std::min<uint64_t>(kLastSession, last + strides * kSessionStride));
        commit.put(mark_key, std::move(mark));
      }
    }
    if (last >= kLastSession) co_return Error(Errc::too_large, "all session numbers are used up");
    const uint32_t number = last + 1;
    const SessionRecord record{
        .owner = core_.identity.owner, .life = core_.identity.life, .opened_unix_ns = core_.wall.unix_ns()};
    commit.require_unchanged(Guard::record, counter_key, std::move(old));
    commit.put(counter_key, encode_session_counter(number));
    commit.put(keys::session(number), record.encode());
    const auto blocked = co_await commit.run(core_.client, group, mem::Purpose::internal, budget.deadline());
    if (blocked && !*blocked) co_return std::make_shared<Fences>(core_, number, record.encode());
    // A lost answer may cost a number, and leave a session record for the owner's next life to remove.
    if (!blocked && !budget.take(blocked.code())) co_return blocked.error();
    CO_TRY(co_await core_.pause(attempt, context.cancel));
  }
  co_return Error(Errc::busy, "too many write sessions are starting concurrently");
}

Task<void> Session::close() {
  const std::shared_ptr<Fences> fences = std::move(fences_);
  if (!fences || !clean_) co_return;
  const uint32_t number = fences->session();
  // Not core_.background_call(): its scope is being cancelled.
  const client::CallContext context{.deadline = core_.loop.now() + seconds(5), .cancel = {}};
  Result<void> done = co_await fences->remove_all(context);
  if (done) done = co_await forget_session(core_, number, context);
  if (!done) LOG(info, "write session {} will be cleaned up at the next start: {}", number, done.error().to_string());
}

Task<Result<void>> fence_session(const Base& base, uint32_t number, Id128 owner, client::CallContext context) {
  kv::Batch mark;
  mark.mutations.push_back(
      {keys::session(number), SessionRecord{.owner = owner, .life = {}, .opened_unix_ns = 0}.encode()});
  CO_TRY(co_await base.client.kv_batch(base.client.system_group(), std::move(mark), mem::Purpose::internal, context));
  // After the mark: the session can't place a fence in a group that is registered later.
  CO_TRY(co_await require_index_groups(base, context));
  FenceRemoval removal{.session = number};
  Scope workers(base.loop);
  for (size_t i = 0; i < kFenceRemovalsAtOnce; ++i) workers.spawn(&remove_next_fences, &base, &removal, context);
  co_await workers.join();
  co_return removal.outcome;
}

Task<Result<void>> forget_session(const Base& base, uint32_t number, client::CallContext context) {
  kv::Batch batch;
  batch.mutations = {{keys::session(number), std::nullopt}, {keys::settled(number), std::nullopt}};
  return base.client.kv_batch(base.client.system_group(), std::move(batch), mem::Purpose::internal, context);
}

}  // namespace cairn::object
