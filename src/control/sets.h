// The sets of a coded pool. A set is k+m groups with the same hash range, one for each position in a stripe.
//
// Invariant: a position gets a new owner only together with a new epoch for all groups of its set. So a writer that
// still uses the old owner is refused by the others, and learns of the change.
//
// As in pools.h, an edit marks what it changes with the next epoch, and the caller raises the map's.
#pragma once

#include <optional>
#include <span>

#include "control/cluster_map.h"

namespace cairn::control {

constexpr uint32_t position_of(const engine::ChunkId& fragment) { return fragment.bytes[engine::kPositionByte]; }
// A stripe is named by its fragment at position 0.
constexpr engine::ChunkId fragment_of(engine::ChunkId stripe, uint32_t position) {
  stripe.bytes[engine::kPositionByte] = static_cast<uint8_t>(position);
  return stripe;
}

// By position. Valid until the map changes.
std::span<const engine::GroupId> set_of(const ClusterMap& map, engine::GroupId group);
std::span<const engine::GroupId> set_of_stripe(const ClusterMap& map, const engine::ChunkId& stripe);

// Gives the position to `owner`. `source` keeps its fragments until the rebuild ends.
void replace_position(ClusterMap& map, engine::GroupId group, ReplicaEntry owner, std::optional<ReplicaEntry> source);

}  // namespace cairn::control
