#include "cluster/device_move.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "cluster/planner/drop_check.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

// The index of the group's replica on the device, if the node may not hold it beside one that it has.
std::optional<size_t> conflicting_replica(const control::ClusterMap& map, engine::GroupId id, Id128 device,
                                          Id128 node) {
  if (map.is_coded(id) || map.rule_of(id).domain == control::FailureDomain::device) return std::nullopt;
  const std::vector<control::ReplicaEntry>& replicas = map.groups[id.value].replicas;
  const auto is_on_node = [&](const control::ReplicaEntry& one) {
    return one.device != device && map.locate(one)->node == node;
  };
  const auto replica = std::ranges::find(replicas, device, &control::ReplicaEntry::device);
  if (replica == replicas.end() || std::ranges::none_of(replicas, is_on_node)) return std::nullopt;
  return static_cast<size_t>(replica - replicas.begin());
}

// A second node can't start from the disk while its own runs, or without that node's other disks.
std::string advice_instead_of_move(const Survey& survey, Id128 device) {
  const control::NodeEntry& owner = *survey.map.find_node(survey.map.find_device(device)->node);
  if (survey.is_up(owner.id)) {
    return fmt::format(
        "Put the disk back into node {}, which uses it again with its data; if its path has changed, run there: cairn "
        "device add PATH",
        owner.name);
  }
  return fmt::format(
      "Put the disk back into node {} and start that node. If its machine is lost, start a node from all its disks: "
      "cairnd --data EMPTY_DIRECTORY --set device.path=DISKS",
      owner.name);
}

}  // namespace

Result<void> check_device_move(const Survey& survey, Id128 device, Id128 node) {
  const std::vector<GroupCondition> groups = assess(survey);
  std::set<std::string> pools;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    const std::optional<size_t> index = conflicting_replica(survey.map, id, device, node);
    if (index && !may_drop_replica(group, group.replicas[*index], DropGrounds::unreplaced))
      pools.emplace(control::name_of(survey.map, survey.map.groups[id.value].pool));
  }
  if (pools.empty()) return {};
  return Error(
      Errc::condition_failed,
      fmt::format("the move would erase the device's replicas of groups that this node has too, and in pool '{}' "
                  "such groups lack a quorum or two other intact replicas. {}",
                  fmt::join(pools, "', '"), advice_instead_of_move(survey, device)));
}

void cancel_device_move(control::ClusterMap& map, const control::ClusterMap& before, Id128 device) {
  for (size_t number = 0; number < map.groups.size(); ++number) {
    control::GroupEntry& group = map.groups[number];
    for (size_t i = 0; i < group.members.size(); ++i) {
      const bool was_leaving = number < before.groups.size() && before.groups[number].is_leaving(group.members[i]);
      if (group.replicas[i].device != device || was_leaving) continue;
      if (std::erase(group.leaving, group.members[i]) > 0) group.epoch = map.epoch;
    }
  }
}

uint32_t advance_device_move(control::ClusterMap& map, Id128 device, Id128 node) {
  const auto entry = std::ranges::find(map.devices, device, &control::DeviceEntry::id);
  if (entry == map.devices.end() || entry->node == node) return 0;
  uint32_t conflicts = 0;
  for (engine::GroupId id; id.value < map.group_count(); ++id) {
    const std::optional<size_t> index = conflicting_replica(map, id, device, node);
    if (!index) continue;
    control::GroupEntry& group = map.groups[id.value];
    ++conflicts;
    if (!group.leaving.empty()) continue;  // one at a time
    group.leaving.push_back(group.members[*index]);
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
