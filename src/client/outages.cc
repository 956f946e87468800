#include "client/outages.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "control/cluster_map.h"
#include "reactor/scope.h"
#include "reactor/turn.h"

namespace cairn::client {
namespace {

constexpr uint64_t kOutageProbesAtOnce = 256;
constexpr Duration kChunkDeleteTimeout = seconds(10);
// No record has this key.
constexpr const char* kOutageProbeKey = "?";

}  // namespace

std::set<control::PoolId> Outages::pools() const {
  std::set<control::PoolId> pools;
  for (const engine::GroupId group : groups_) {
    if (const control::GroupEntry* entry = client_.map().find_group(group)) pools.insert(entry->pool);
  }
  return pools;
}

Result<void> Outages::check(engine::GroupId group) const {
  if (has(group)) return Error(Errc::unavailable, fmt::format("group {} is unavailable", group.value));
  return {};
}

Task<void> Outages::probe(std::vector<engine::GroupId> groups, CancelToken cancel) {
  std::ranges::sort(groups);
  groups.erase(std::ranges::unique(groups).begin(), groups.end());
  Semaphore slots(loop_, kOutageProbesAtOnce);
  Scope probes(loop_);
  for (const engine::GroupId group : groups) {
    if (!co_await slots.take(1, cancel)) break;
    probes.spawn(&Outages::probe_one, this, group, &slots, cancel);
  }
  co_await probes.join();
}

Task<void> Outages::probe_one(engine::GroupId group, Semaphore* slots, CancelToken cancel) {
  const Turn slot(*slots);
  const CallContext context{.deadline = loop_.now() + kProbeTimeout, .cancel = cancel};
  const Errc outcome = (co_await client_.kv_get(group, kOutageProbeKey, context)).code();
  if (is_unreachable(outcome) || outcome == Errc::device_fenced) {
    groups_.insert(group);
  } else {
    groups_.erase(group);
  }
}

Task<void> Outages::probe_again(CancelToken cancel) {
  if (groups_.empty() || std::exchange(probing_again_, true)) co_return;
  co_await probe({groups_.begin(), groups_.end()}, cancel);
  probing_again_ = false;
}

Task<void> Outages::note(engine::GroupId group, Errc outcome, CancelToken cancel) {
  const control::GroupEntry* entry = client_.map().find_group(group);
  if (!is_unreachable(outcome) || entry == nullptr || !groups_.insert(group).second) co_return;
  const control::PoolId pool = entry->pool;
  if (!probed_pools_.insert(pool).second) co_return;
  std::vector<engine::GroupId> groups = client_.all_groups();
  std::erase_if(groups, [&](engine::GroupId other) { return client_.map().find_group(other)->pool != pool; });
  co_await probe(std::move(groups), cancel);
  probed_pools_.erase(pool);
}

Task<Result<void>> Outages::delete_chunk(engine::ChunkId chunk, CancelToken cancel) {
  const engine::GroupId group = client_.group_of_chunk(chunk);
  CO_TRY(check(group));
  const CallContext context{.deadline = loop_.now() + kChunkDeleteTimeout, .cancel = cancel, .background = true};
  Result<void> deleted = co_await client_.chunk_delete(chunk, context);
  co_await note(group, deleted.code(), cancel);
  co_return deleted;
}

}  // namespace cairn::client
