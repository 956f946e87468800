// Most requests reach a replica through its reactor alone. One that is meant for a certain member names that member in
// its tail, but only if the reactor has several.
#pragma once

#include <algorithm>
#include <string>

#include "control/cluster_map.h"

namespace cairn::replica {

inline constexpr size_t kMaxMemberTail = 10;

inline std::string member_tail(const control::ClusterMap& map, engine::GroupId group, uint32_t member) {
  const control::GroupEntry& entry = *map.find_group(group);
  const auto at = static_cast<size_t>(std::ranges::find(entry.members, member) - entry.members.begin());
  if (at == entry.members.size()) return {};
  const auto reactor_of = [&map](const control::ReplicaEntry& place) {
    const control::ClusterMap::Location location = map.locate(place).value_or(control::ClusterMap::Location());
    return std::pair(location.node, location.poll_group);
  };
  const bool is_shared = std::ranges::count(entry.replicas, reactor_of(entry.replicas[at]), reactor_of) > 1;
  return is_shared ? std::to_string(member) : std::string();
}

}  // namespace cairn::replica
