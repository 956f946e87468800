// Sums the progress of the scrubs of a node's shards.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>

#include "admin/node_view.h"
#include "engine/shard.h"

namespace cairn::node {

// `report.asked` must be final. A shard that has finished its part of a requested scrub describes its next background
// pass, which must not count while other shards, the parity check or the metadata scrub are still running.
inline void add_scrub_progress(std::span<const engine::ScrubStatus> shards, admin::ScrubReport& report) {
  for (const engine::ScrubStatus& shard : shards) {
    const bool has_finished = report.asked && !shard.asked;
    report.total_bytes += shard.total_bytes;
    report.checked_bytes += has_finished ? shard.total_bytes : shard.checked_bytes;
    if (!has_finished) report.seconds_left = std::max(report.seconds_left, static_cast<uint64_t>(shard.left.seconds()));
  }
}

}  // namespace cairn::node
