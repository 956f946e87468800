#include "engine/journal_reach.h"

#include <vector>

#include "engine/journal/superblock.h"
#include "engine/recovery/replay.h"

namespace cairn::engine {
namespace {

class NoEntries final : public ReplayFilter {
 public:
  bool wants(const Record& /*record*/) const override { return false; }
  bool was_applied(const Record& /*record*/) const override { return false; }
};

Task<Result<Replay>> skim_journal(DeviceContext context, ShardExtent extent, Superblock superblock) {
  CO_TRY(const auto layout, ShardLayout::of(extent));
  const NoEntries filter;
  const JournalIdentity identity{.device = extent.device, .shard = extent.shard};
  co_return co_await replay_journal(context.device, context.pool, layout, identity, superblock, filter);
}

}  // namespace

Task<Result<bool>> journals_end_before(DeviceContext context, DeviceInfo info, uint64_t position) {
  // A corrupt marker at the end of a journal costs a page, and no entry.
  uint64_t reached = kPageBytes;
  std::vector<Superblock> superblocks(info.geometry.shard_count);
  for (uint32_t shard = 0; shard < superblocks.size(); ++shard) {
    CO_TRY(superblocks[shard], co_await load_superblock(context.device, context.pool, info.extent(shard)));
    reached += superblocks[shard].durable.value;
  }
  for (uint32_t shard = 0; shard < superblocks.size() && reached < position; ++shard) {
    Superblock superblock = superblocks[shard];
    superblock.clean = true;  // so that the ring is not searched behind the last batch
    CO_TRY(const Replay replay, co_await skim_journal(context, info.extent(shard), superblock));
    if (replay.damage) co_return false;
    reached += replay.end.value - superblock.durable.value;
  }
  if (reached >= position) co_return false;
  // Only that search tells a corrupt batch from the end.
  for (uint32_t shard = 0; shard < superblocks.size(); ++shard) {
    CO_TRY(const Replay replay, co_await skim_journal(context, info.extent(shard), superblocks[shard]));
    if (replay.damage) co_return false;
  }
  co_return true;
}

}  // namespace cairn::engine
