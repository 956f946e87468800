#include "cluster/sets/set_conditions.h"

#include <algorithm>
#include <utility>

#include "cluster/sets/spread.h"

namespace cairn::cluster {
namespace {

void assess_position(const control::GroupEntry& entry, const ReplicaReport* report, const FragmentReport& of_set,
                     GroupCondition& group) {
  const bool has_missed_writes = (of_set.lacking_positions >> entry.position & 1) != 0;
  const bool is_unchecked = (of_set.unchecked_positions >> entry.position & 1) != 0;
  ReplicaCondition& owner = group.replicas.front();
  const bool serves = !owner.absent && report != nullptr;
  const FragmentReport own = serves ? report->fragments.value_or(FragmentReport()) : FragmentReport();
  const bool has_source = group.replicas.size() > 1 && !group.replicas.back().absent;
  PositionCondition position{.obstacle = own.obstacle};
  position.rebuilt = own.placed == entry.placed && !own.checking && !own.behind;
  position.readable = entry.rebuilding ? has_source || position.rebuilt : serves;
  position.intact = position.readable && serves && !has_missed_writes && (!own.behind || has_source);
  owner.votes = serves && !entry.rebuilding;
  owner.in_sync = owner.votes && position.rebuilt && !has_missed_writes && !is_unchecked;
  group.position = std::move(position);
}

// Of several positions that crowd a place, the one that came last is to move.
void find_crowded(const control::Topology& topology, Set set, std::vector<GroupCondition>& groups) {
  const control::ClusterMap& map = topology.map();
  std::vector<engine::GroupId> by_age(set.begin(), set.end());
  std::ranges::sort(by_age, {}, [&](engine::GroupId id) { return std::pair(map.groups[id.value].placed, id); });
  Spread spread(topology, map.groups[set.front().value].pool);
  for (const engine::GroupId id : by_age) {
    GroupCondition& group = groups[id.value];
    ReplicaCondition& owner = group.replicas.front();
    if (owner.misplaced || !group.position) continue;
    if (spread.allows(owner.slot.device)) {
      spread.add(owner.slot.device);
      continue;
    }
    group.position->crowded = owner.misplaced = true;
    group.unplaced = 1;
  }
}

}  // namespace

std::vector<Set> sets_of(const control::ClusterMap& map) {
  std::vector<Set> sets;
  for (const control::PoolEntry& pool : map.pools) {
    const uint32_t width = pool.code.width();
    for (size_t at = 0; width > 0 && at < pool.groups.size(); at += width) sets.emplace_back(&pool.groups[at], width);
  }
  return sets;
}

void assess_sets(const control::Topology& topology, std::vector<GroupCondition>& groups,
                 const std::function<const ReplicaReport*(engine::GroupId)>& report_of) {
  const control::ClusterMap& map = topology.map();
  for (const Set set : sets_of(map)) {
    FragmentReport of_set;
    for (const engine::GroupId id : set) {
      const ReplicaReport* report = report_of(id);
      if (report == nullptr || !report->fragments) continue;
      of_set.lacking_positions |= report->fragments->lacking_positions;
      of_set.unchecked_positions |= report->fragments->unchecked_positions;
    }
    std::vector<Id128> readable;
    for (const engine::GroupId id : set) {
      const control::GroupEntry& entry = map.groups[id.value];
      GroupCondition& group = groups[id.value];
      assess_position(entry, report_of(id), of_set, group);
      if (group.position && group.position->readable) readable.push_back(group.replicas.front().node);
    }
    const bool can_be_read = readable.size() >= map.code_of(map.groups[set.front().value].pool).data;
    for (const engine::GroupId id : set) {
      std::optional<Id128>& leader = groups[id.value].leader;
      leader = can_be_read ? std::optional(leader.value_or(readable.front())) : std::nullopt;
    }
    find_crowded(topology, set, groups);
  }
}

uint32_t readable_others(const std::vector<GroupCondition>& groups, Set set, engine::GroupId group) {
  return static_cast<uint32_t>(std::ranges::count_if(set, [&](engine::GroupId other) {
    const std::optional<PositionCondition>& position = groups[other.value].position;
    return other != group && position && position->readable;
  }));
}

}  // namespace cairn::cluster
