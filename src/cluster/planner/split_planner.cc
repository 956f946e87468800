#include "cluster/planner/split_planner.h"

#include <algorithm>

#include "cluster/planner/window_modes.h"
#include "control/splits.h"

namespace cairn::cluster {

std::optional<control::ClusterMap> plan_splits(const Survey& survey, const std::vector<GroupCondition>& groups) {
  control::SplitLoad load;
  for (const ShardReport* shard : survey.shard_reports())
    load.shards.push_back({shard->place, shard->total_bytes, shard->used_bytes + shard->reserve_bytes});
  for (size_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    // Rebuilds go first. A group without a leader may never have one again, and must not hold up the others.
    if (group.leader && std::ranges::any_of(group.replicas, &ReplicaCondition::absent)) load.repairing = true;
    const control::GroupEntry& entry = survey.map.groups[number];
    const engine::GroupId id(static_cast<uint32_t>(number));
    const bool spans_devices = survey.map.rule_of(id).domain == control::FailureDomain::device;
    const size_t wanted =
        std::min<size_t>(group.wanted, spans_devices ? survey.map.devices.size() : survey.map.nodes.size());
    const auto voters = static_cast<size_t>(std::ranges::count_if(group.replicas, &ReplicaCondition::votes));
    if (group.leader && voters < wanted && group.replicas.size() >= wanted) load.repairing = true;
    load.group_bytes.push_back(group.bytes);
    load.usage.push_back(group.usage);
    load.ready_if_urgent.push_back(entry.replicated() && group.is_steady());
    load.ready.push_back(group.stable && entry.leaving.empty() && group.replicas.size() == wanted &&
                         group.whole_replicas() == wanted && is_planned(survey.map, id));
  }
  if (survey.map.is_cluster()) load.busy_load = busy_group_load(survey, groups);
  const std::vector<control::Cut> cuts = control::groups_to_split(survey.map, load);
  if (cuts.empty()) return std::nullopt;
  control::ClusterMap map = survey.map;
  control::apply_cuts(map, cuts);
  ++map.epoch;
  return map;
}

}  // namespace cairn::cluster
