#include "cluster/device_move.h"

#include <algorithm>

namespace cairn::cluster {

uint32_t advance_device_move(control::ClusterMap& map, Id128 device, Id128 node) {
  const auto entry = std::ranges::find(map.devices, device, &control::DeviceEntry::id);
  if (entry == map.devices.end() || entry->node == node) return 0;
  const auto is_on_node = [&](const control::ReplicaEntry& replica) { return map.locate(replica)->node == node; };
  uint32_t conflicts = 0;
  for (engine::GroupId id; id.value < map.group_count(); ++id) {
    if (map.is_coded(id) || map.rule_of(id).domain == control::FailureDomain::device) continue;
    control::GroupEntry& group = map.groups[id.value];
    const auto replica = std::ranges::find(group.replicas, device, &control::ReplicaEntry::device);
    if (replica == group.replicas.end() || std::ranges::none_of(group.replicas, is_on_node)) continue;
    ++conflicts;
    if (!group.leaving.empty()) continue;  // one at a time
    group.leaving.push_back(group.members[static_cast<size_t>(replica - group.replicas.begin())]);
    group.epoch = map.epoch;
  }
  if (conflicts > 0) return conflicts;
  entry->first_shard = map.next_shard(node);
  entry->node = node;
  entry->draining = false;
  // Clients with an older map would go on asking the other node.
  for (control::GroupEntry& group : map.groups) {
    if (std::ranges::find(group.replicas, device, &control::ReplicaEntry::device) != group.replicas.end()) {
      // A single replica takes equal epochs to mean that the split may not be durable yet.
      if (!group.replicated() && group.split_epoch == group.epoch) group.split_epoch = map.epoch;
      group.epoch = map.epoch;
    }
  }
  return 0;
}

}  // namespace cairn::cluster
