#include "block/cluster/fence_barrier.h"

#include <fmt/core.h>

#include <optional>
#include <set>
#include <string>
#include <utility>

#include "client/outages.h"
#include "control/cluster_map.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "reactor/turn.h"

namespace cairn::block {
namespace {

constexpr Duration kFlushTimeout = seconds(2);
constexpr Duration kSlowFlushTimeout = seconds(4);
constexpr Duration kLeaderProbeTimeout = seconds(1);
constexpr uint64_t kFlushesAtOnce = 32;
// No record has this key.
constexpr const char* kFlushKey = "gw/flush";

std::string unflushed_key(control::PoolId pool) { return fmt::format("L/unflushed/{}", pool.value); }

class GroupFlush {
 public:
  GroupFlush(Loop& loop, client::Client& client, uint64_t at_once, CancelToken cancel)
      : loop_(loop), client_(client), slots_(loop, at_once), cancel_(cancel) {}

  // The groups that may still apply earlier writes.
  const std::set<engine::GroupId>& pending() const { return pending_; }

  Task<void> run(std::optional<control::PoolId> only_pool) {
    const Time deadline = loop_.now() + kFlushTimeout;
    Scope flushes(loop_);
    // A response may bring a map with more groups.
    for (engine::GroupId group; group.value < client_.group_count();) {
      for (; group.value < client_.group_count(); ++group) {
        if (client_.map().is_coded(group)) continue;
        if (only_pool && client_.map().find_group(group)->pool != *only_pool) continue;
        (void)co_await slots_.take();
        flushes.spawn(&GroupFlush::flush, this, group, deadline);
      }
      co_await flushes.join();
    }
  }

  // The next leader of such a group applies all that it has before it serves anybody.
  Task<void> skip_leaderless() {
    Scope probes(loop_);
    for (const engine::GroupId group : std::exchange(pending_, {})) probes.spawn(&GroupFlush::probe, this, group);
    co_await probes.join();
  }

  // The leaders are slow, or have only just been elected.
  Task<void> repeat_pending() {
    const Time deadline = loop_.now() + kSlowFlushTimeout;
    Scope flushes(loop_);
    for (const engine::GroupId group : std::exchange(pending_, {})) {
      (void)co_await slots_.take();
      flushes.spawn(&GroupFlush::flush, this, group, deadline);
    }
    co_await flushes.join();
  }

 private:
  Task<void> flush(engine::GroupId group, Time deadline) {
    const Turn slot(slots_);
    kv::Batch nothing{.conditions = {}, .mutations = {{kFlushKey, std::nullopt}}};
    const Result<void> done = co_await client_.kv_batch(group, std::move(nothing), mem::Purpose::internal,
                                                        {.deadline = deadline, .cancel = cancel_});
    if (!done && !client::out_of_service(done.code())) pending_.insert(group);
  }

  // A leader that may serve reads responds to this without its disk.
  Task<void> probe(engine::GroupId group) {
    const auto response = co_await client_.lease_check(
        group, std::vector<Id128>(1), {.deadline = loop_.now() + kLeaderProbeTimeout, .cancel = cancel_});
    if (!client::is_unreachable(response.code()) && !client::out_of_service(response.code())) pending_.insert(group);
  }

  Loop& loop_;
  client::Client& client_;
  Semaphore slots_;
  CancelToken cancel_;
  std::set<engine::GroupId> pending_;
};

}  // namespace

Task<std::vector<kv::Mutation>> send_fence_barrier(Loop& loop, client::Client& client, CancelToken cancel) {
  GroupFlush flush(loop, client, kFlushesAtOnce, cancel);
  co_await flush.run(std::nullopt);
  std::vector<kv::Mutation> marks;
  std::set<control::PoolId> pools;
  for (const engine::GroupId group : flush.pending()) {
    const control::PoolId pool = client.map().find_group(group)->pool;
    if (pools.insert(pool).second) marks.push_back({unflushed_key(pool), Id128::random(loop.rng()).to_string()});
  }
  co_return marks;
}

Task<Result<void>> complete_fence_barrier(Loop& loop, client::Client& client, control::PoolId pool,
                                          client::CallContext context) {
  const std::string key = unflushed_key(pool);
  CO_TRY(const auto mark, co_await client.kv_get(client.system_group(), key, context));
  if (!mark) co_return Result<void>{};
  // All at once, or groups without a leader would use up the time of the others.
  GroupFlush flush(loop, client, client.group_count(), context.cancel);
  co_await flush.run(pool);
  co_await flush.skip_leaderless();
  co_await flush.repeat_pending();
  if (!flush.pending().empty()) {
    co_return Error(Errc::unavailable, fmt::format("group {} may still apply writes of a fenced gateway; try again",
                                                   flush.pending().begin()->value));
  }
  // A mark that stays only costs another barrier.
  kv::Batch unmark{.conditions = {{key, kv::Condition::Kind::equals, *mark}}, .mutations = {{key, std::nullopt}}};
  (void)co_await client.kv_batch(client.system_group(), std::move(unmark), mem::Purpose::internal,
                                 {.deadline = loop.now() + kFlushTimeout, .cancel = context.cancel});
  co_return Result<void>{};
}

}  // namespace cairn::block
