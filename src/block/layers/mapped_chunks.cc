#include "block/layers/mapped_chunks.h"

#include <algorithm>

#include "base/assert.h"
#include "block/layers/pool_groups.h"
#include "client/pagers.h"

namespace cairn::block {
namespace {

constexpr size_t kPageOfChunks = 1000;

}  // namespace

Task<Result<std::vector<uint32_t>>> mapped_chunks(client::Client& client, std::vector<LayerRecord> layers,
                                                  ChunkRange range, client::CallContext context) {
  ASSERT(!layers.empty());
  CO_TRY(co_await require_pool(client, layers.front().id, context));
  std::ranges::sort(layers, {}, &LayerRecord::id);
  std::vector<uint32_t> found;
  for (engine::GroupId group; group.value < client.group_count(); ++group) {
    if (!may_hold(client, group, layers.front().id)) continue;
    for (client::ChunkPager pages(client, group, layers.front().id.before_chunk(range.first), kPageOfChunks);;) {
      CO_TRY(const auto chunks, co_await pages.next(context));
      for (const engine::ChunkId& chunk : chunks) {
        const uint32_t number = LayerId::number_of_chunk(chunk);
        if (number < range.first || number > range.last) continue;
        if (std::ranges::binary_search(layers, LayerId::of_chunk(chunk), {}, &LayerRecord::id)) found.push_back(number);
      }
      if (!pages.more()) break;
      // What is beyond the range is skipped, and what is between the layers: a family may have many clones.
      const LayerId last = LayerId::of_chunk(chunks.back());
      if (last.family != layers.front().id.family) break;
      auto next = std::ranges::lower_bound(layers, last, {}, &LayerRecord::id);
      if (next != layers.end() && next->id == last && LayerId::number_of_chunk(chunks.back()) >= range.last) ++next;
      if (next == layers.end()) break;
      pages.skip_past(next->id.before_chunk(range.first));
    }
  }
  std::ranges::sort(found);
  const auto repeated = std::ranges::unique(found);
  found.erase(repeated.begin(), repeated.end());
  co_return found;
}

Task<Result<void>> check_empty(client::Client& client, LayerRecord layer, client::CallContext context) {
  CO_TRY(co_await require_pool(client, layer.id, context));
  for (engine::GroupId group; group.value < client.group_count(); ++group) {
    if (!may_hold(client, group, layer.id)) continue;
    CO_TRY(const auto next, co_await client.chunk_list(group, layer.id.before_chunk(0), 1, context));
    if ((!next.empty() && LayerId::of_chunk(next.front()) == layer.id) || client.lost_chunks(group) > layer.since) {
      co_return Error(Errc::condition_failed, "the volume already contains data");
    }
  }
  co_return Result<void>{};
}

}  // namespace cairn::block
