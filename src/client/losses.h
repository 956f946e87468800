// What services need to know about groups that have lost acknowledged writes: with a device, or because they were
// recovered without a quorum. docs/design/recovery.md says what each service does then.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

#include "base/decimal.h"
#include "client/client.h"
#include "control/cluster_map.h"

namespace cairn::client {

// The epoch of the cluster map with which the group last went back to an earlier state. 0: it never did.
inline uint64_t last_loss(const Client& client, engine::GroupId group) {
  const control::GroupEntry* entry = client.map().find_group(group);
  return entry == nullptr ? 0 : std::max(entry->recovered, client.lost_chunks(group));
}

// A volume's write that was planned with the map of `epoch` must then be planned again: its chunk may be gone, and it
// would make one of zeroes that hides the older data.
inline bool has_lost_data_since(const Client& client, engine::ChunkId chunk, uint64_t epoch) {
  if (client.epoch() <= epoch) return false;
  const control::GroupEntry* entry = client.map().find_group(client.group_of_chunk(chunk));
  return entry != nullptr && std::max(entry->lost_writes, entry->lost_chunks) > epoch;
}

// Of any of its groups. It looks at the whole map.
inline uint64_t last_loss(const Client& client, control::PoolId pool) {
  uint64_t last = 0;
  for (engine::GroupId group; group.value < client.group_count(); ++group) {
    if (client.map().find_group(group)->pool == pool) last = std::max(last, last_loss(client, group));
  }
  return last;
}

// A service stores the epoch of the last loss that it has dealt with, in decimal, beside the state that it has
// repaired. Repairing again is harmless, so a mark that can't be read counts as absent.
inline uint64_t loss_in_mark(const std::optional<std::string>& mark) {
  return mark ? parse_decimal(mark->substr(0, mark->find(' '))).value_or(0) : 0;
}

// The mark beside a counter also has the number of the group's losses.
inline std::string counter_mark(uint64_t loss, const control::GroupEntry& entry) {
  return std::to_string(loss) + ' ' + std::to_string(entry.losses);
}
inline std::string counter_mark(const Client& client, engine::GroupId group) {
  return counter_mark(last_loss(client, group), *client.map().find_group(group));
}

// A counter advances by one stride for each loss between its stored mark and the current one. A loss that takes an
// earlier advance with it therefore leads beyond that.
inline uint32_t strides_between(const std::optional<std::string>& stored, const std::string& current) {
  if (loss_in_mark(stored) >= loss_in_mark(current)) return 0;
  const auto count_in = [](const std::string& mark) {
    const size_t space = mark.find(' ');
    return space == std::string::npos ? 0 : parse_decimal<uint32_t>(mark.substr(space + 1)).value_or(0);
  };
  const uint32_t before = count_in(stored.value_or(""));
  return std::max(count_in(current), before + 1) - before;
}

}  // namespace cairn::client
