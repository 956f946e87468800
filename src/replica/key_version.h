// For pollers that skip a read while a group's keys are unchanged.
#pragma once

#include <cstdint>

#include "replica/group.h"

namespace cairn::replica {

// Compare only for equality. Each replica numbers its entries on its own, and leadership can move between two replicas
// of one reactor, so the index alone can repeat with different keys.
inline uint64_t key_version_of(const Group& group) {
  return (group.leader_hint().term.value << 40) + group.last_key_change().value;
}

}  // namespace cairn::replica
