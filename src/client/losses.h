// What services need to know about groups that have lost acknowledged writes: with a device, or because they were
// recovered without a quorum. docs/decisions/0082-services-after-a-loss.md says what each service does then.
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
  return parse_decimal(mark.value_or("")).value_or(0);
}

// By how many strides a counter advances after the loss. It depends on the epoch, because the next loss may take this
// advance with it.
constexpr uint32_t strides_after(uint64_t loss) { return 1 + static_cast<uint32_t>(loss % 251); }

}  // namespace cairn::client
