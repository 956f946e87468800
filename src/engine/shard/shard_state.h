// What the parts of a shard share. Each part changes what its own header says and nothing else.
//
//   append (shard_impl) ─▶ Journal ─▶ apply: Applier ─▶ chunks, dirty, cache, space
//                                     reads: Reader  ─▶ looks at all of them
//                                     Checkpointer   ─▶ moves dirty pages home, chunks to the store, the tail ahead
#pragma once

#include <optional>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "engine/checkpoints/checkpoint_pace.h"
#include "engine/geometry.h"
#include "engine/index_quota.h"
#include "engine/journal/group_log.h"
#include "engine/journal/superblock.h"
#include "engine/maps/chunk_map.h"
#include "engine/maps/map_image.h"
#include "engine/maps/slot_cache.h"
#include "engine/maps/stored_index.h"
#include "engine/memory_budget.h"
#include "engine/reads/page_cache.h"
#include "engine/recovery/replay_cases.h"
#include "engine/scrub/damaged_pages.h"
#include "engine/scrub/repaired_units.h"
#include "engine/scrub/scrub_mark.h"
#include "engine/scrub/signature_table.h"
#include "engine/scrub/slot_watch.h"
#include "engine/scrub/suspect_units.h"
#include "engine/shard.h"
#include "engine/shard/metrics.h"
#include "engine/shard/splits.h"
#include "engine/space/compaction_candidates.h"
#include "engine/space/fragmentation.h"
#include "engine/space/space.h"
#include "engine/space/space_alarm.h"
#include "engine/space/unit_placer.h"
#include "engine/writes/dirty_pages.h"

namespace cairn::engine {

struct ShardState {
  ShardState(const Shard::Context& its_context, const ShardExtent& its_extent, const ShardLayout& its_layout,
             const ShardOptions& its_options)
      : context(its_context),
        extent(its_extent),
        layout(its_layout),
        options(its_options),
        metrics(its_context.registry, its_extent.device, its_extent.shard),
        chunks(&splits),
        stored_index(its_context.store, chunks.index(), splits, its_layout.unit_count),
        image(chunks),
        space(its_layout.unit_count, reserve_units(its_layout.unit_count)),
        fragmented(its_context.loop, its_options.max_chunk_seeks, its_layout.unit_count / 16),
        placer(space.allocator(), fragmented),
        dirty(budget.limits().dirty_bytes),
        cache(its_options.cache_bytes, metrics.cache_bytes),
        damaged(chunks, dirty),
        slots(its_context.loop, its_context.store,
              {.chunks = chunks,
               .image = image,
               .index = stored_index,
               .damaged = damaged,
               .unit_count = its_layout.unit_count},
              map_limit(its_options, its_extent), {.map_bytes = metrics.map_bytes, .loads = metrics.map_loads}) {}
  ShardState(const ShardState&) = delete;
  ShardState& operator=(const ShardState&) = delete;

  // One percent, and enough for what is under way at any time on a small shard: a large overwrite takes half of it.
  static uint32_t reserve_units(uint32_t unit_count) {
    return std::max(unit_count / 100, std::min(64u, unit_count / 8));
  }

  // 1 GiB for each TiB, of which a sixteenth is left for what else grows with the device.
  static uint64_t map_limit(const ShardOptions& options, const ShardExtent& extent) {
    return std::min(options.map_bytes, std::max(extent.length / 1024 / 16 * 15, 16 * kMiB));
  }

  // After a change of what is dirty.
  void share_memory() {
    const uint64_t dirty_now = dirty.memory_bytes();
    const uint64_t before = std::exchange(reported_dirty_bytes, dirty_now);
    budget.note_dirty_change(std::max(before, dirty_now) - std::min(before, dirty_now));
  }
  void update_space_metrics() {
    metrics.free_bytes.set(static_cast<int64_t>(space.free() * kUnitBytes));
    metrics.used_bytes.set(static_cast<int64_t>((space.used() - space.shared() + space.pending()) * kUnitBytes));
    metrics.shared_bytes.set(static_cast<int64_t>(space.shared() * kUnitBytes));
    metrics.freeing_bytes.set(static_cast<int64_t>(space.freeing() * kUnitBytes));
    const uint64_t index_bytes = stored_index.memory_bytes() + space.memory_bytes();
    metrics.index_bytes.set(static_cast<int64_t>(index_bytes));
    index_share.set(index_bytes);
    metrics.store_bytes.set(static_cast<int64_t>(space.in_store() * kUnitBytes));
    metrics.dirty_bytes.set(static_cast<int64_t>(dirty.memory_bytes()));
    if (space_alarm.update(space.used() + space.pending() + space.in_store(), space.total() - space.reserve_units())) {
      LOG(warn, "shard {}: {} % of its space is in use: delete data or add a device", extent.shard,
          space_alarm.percent());
    }
    metrics.space_alarm.set(space_alarm.percent());
  }
  void set_damage(Error why) {
    if (damage) return;
    metrics.damaged.set(1);
    damage = std::move(why);
  }

  const Shard::Context context;
  const ShardExtent extent;
  const ShardLayout layout;
  const ShardOptions options;
  ShardMetrics metrics;
  MemoryBudget own_budget{{options.cache_bytes, options.dirty_bytes, options.map_bytes}};
  MemoryBudget& budget = options.budget != nullptr ? *options.budget : own_budget;
  uint64_t reported_dirty_bytes = 0;  // to the budget
  IndexQuota::Share index_share{options.index_quota};

  Splits splits;
  ChunkMap chunks;
  StoredIndex stored_index;
  MapImage image;
  Space space;
  FragmentedChunks fragmented;
  UnitPlacer placer;
  CompactionCandidates to_compact;  // in the Gatherer's next pass
  SpaceAlarm space_alarm;
  DirtyPages dirty;
  PageCache cache;
  std::vector<SlotWatch*> slot_watches;
  DamagedPages damaged;
  bool has_damage_record = false;  // the store may have one
  bool has_new_damage = false;     // for which no checkpoint is scheduled yet
  SuspectUnits suspects;
  RepairedUnits repaired;
  SlotCache slots;
  CheckpointPace pace;
  GroupLogs groups;
  Superblock superblock;       // the last one written
  uint32_t units_in_hand = 0;  // taken for a unit that is being repaired, and in no map yet
  uint64_t applies = 0;        // entries applied in this life, or found applied when it began
  uint64_t saved_applies = 0;  // of these, the ones whose groups' marks a checkpoint has written
  ScrubMark scrub;
  bool scrub_moved = false;     // since it was saved
  std::optional<Error> damage;  // the shard serves nothing
  SignatureTable signatures{context.loop, *this};
  ReplayCases replay_cases;

  // Whether background reads must ask options.pace.
  bool yields() const { return options.pace != nullptr && options.pace->yields(); }
};

}  // namespace cairn::engine
