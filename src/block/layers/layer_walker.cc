#include "block/layers/layer_walker.h"

#include <algorithm>

#include "block/layers/pool_groups.h"
#include "block/parallel_calls.h"
#include "client/pagers.h"

namespace cairn::block {
namespace {

constexpr size_t kChunksCleanedPerList = 1000;
constexpr Duration kCleanerListTimeout = seconds(10);
// Even on one shard, these calls take only a quarter of its admission queue.
constexpr size_t kGroupsCleanedAtOnce = 8;
constexpr size_t kChunksCleanedAtOnce = 128;

}  // namespace

Task<Result<void>> LayerWalker::for_each_group(LayerId layer, GroupVisitor visit, CancelToken token) {
  ParallelCalls calls(loop_);
  const auto call = [&](engine::GroupId group) { return visit_group(group, &visit, token); };
  engine::GroupId group;
  while (group.value < client_.group_count() && !token.cancelled()) {
    // A call in flight may be the one that learns of a split, so new groups are looked for when all have ended.
    for (const uint32_t count = client_.group_count(); group.value < count && !token.cancelled(); ++group) {
      if (may_hold(client_, group, layer)) calls.start(call, group);
      co_await calls.wait_for_fewer_than(kGroupsCleanedAtOnce);
    }
    co_await calls.wait_for_fewer_than(1);
  }
  Result<void> done = co_await calls.join();
  if (token.cancelled()) co_return Error(token.reason());
  co_return done;
}

Task<Result<void>> LayerWalker::visit_group(engine::GroupId group, const GroupVisitor* visit, CancelToken token) {
  CO_TRY(outages_.check(group));
  Result<void> done = co_await (*visit)(group);
  co_await outages_.note(group, done.code(), token);
  co_return done;
}

Task<Result<std::vector<engine::ChunkId>>> LayerWalker::list(engine::GroupId group, LayerId first, LayerId last,
                                                             CancelToken token) {
  std::vector<engine::ChunkId> found;
  for (client::ChunkPager pages(client_, group, first.before_chunk(0), kChunksCleanedPerList); pages.more();) {
    const client::CallContext listing{.deadline = loop_.now() + kCleanerListTimeout, .cancel = token};
    CO_TRY(const auto chunks, co_await pages.next(listing));
    const auto end = std::ranges::upper_bound(chunks, last.chunk(UINT32_MAX));
    found.insert(found.end(), chunks.begin(), end);
    if (end != chunks.end()) break;
  }
  co_return found;
}

// In batches, because calls that are started one by one as others end would each get a commit of their own.
Task<Result<void>> LayerWalker::for_each_chunk(std::vector<engine::ChunkId> chunks, ChunkVisitor visit) {
  for (size_t at = 0; at < chunks.size();) {
    ParallelCalls calls(loop_);
    for (const size_t end = std::min(chunks.size(), at + kChunksCleanedAtOnce); at < end; ++at) {
      calls.start(std::cref(visit), chunks[at]);
    }
    CO_TRY(co_await calls.join());
  }
  co_return Result<void>{};
}

}  // namespace cairn::block
