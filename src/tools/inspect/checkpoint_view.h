// A shard's checkpoint as its store has it: the chunk maps, and how far they and the keys are.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/maps/chunk_map.h"
#include "engine/maps/chunk_record.h"
#include "engine/recovery/replay.h"
#include "kv/ordered_store.h"
#include "reactor/task.h"

namespace cairn::inspect {

struct CheckpointView final : engine::ReplayFilter {
  std::optional<engine::StoreIdentity> identity;
  std::map<engine::GroupId, engine::Index> group_marks;
  std::map<engine::GroupId, engine::Index> kv_marks;
  std::map<engine::ChunkId, engine::Chunk> chunks;
  std::vector<std::string> problems;  // what couldn't be read

  // As when a shard is opened: entries whose effects the maps have don't matter.
  bool wants(const engine::Record& record) const override;
  bool was_applied(const engine::Record& record) const override;
};

// Errors: the store's. Records that can't be decoded are problems.
Task<Result<CheckpointView>> view_checkpoint(kv::OrderedStore& store, uint32_t unit_count);

}  // namespace cairn::inspect
