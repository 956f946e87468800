#include "object/placement/pool_use.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "client/outages.h"
#include "object/chunk_range.h"
#include "object/references.h"
#include "object/sweep_gaps.h"

namespace cairn::object {

Task<Result<bool>> has_referenced_chunks(Base base, control::PoolId pool, client::CallContext context) {
  // Otherwise only its own buckets can refer to them.
  CO_TRY(const bool is_shared, co_await is_shared_pool(base, pool, context));
  if (!is_shared) co_return false;
  client::Outages outages(base.loop, base.client);
  co_await outages.probe(base.client.map().pools.at(pool.value).groups, context.cancel);
  Base listing = base;
  listing.skipped = [&](engine::GroupId group) {
    return base.client.map().groups[group.value].pool != pool || outages.has(group);
  };
  base.skipped = [&](engine::GroupId group) { return outages.has(group); };
  for (engine::ChunkId after;;) {
    CO_TRY(const ChunkRange range, co_await ChunkRange::list(listing, after, last_chunk(), ChunkRange::kUsualChunks,
                                                             ChunkRange::Missing::has_no_chunks, context));
    std::vector<DataId> ids(range.chunks.size());
    std::ranges::transform(range.chunks, ids.begin(), &DataId::of_chunk);
    References references(ids);
    if (!ids.empty()) CO_TRY(co_await references.mark(base, context));
    if (std::ranges::any_of(ids,
                            [&](const DataId& id) { return references.state(id) == References::State::referenced; }))
      co_return true;
    if (range.end) co_return false;
    after = range.last;
  }
}

}  // namespace cairn::object
