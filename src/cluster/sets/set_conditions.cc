#include "cluster/sets/set_conditions.h"

#include <algorithm>
#include <utility>

#include "cluster/sets/spread.h"

namespace cairn::cluster {
namespace {

// What the owners of a set say about one of its positions.
struct Testimony {
  bool has_missed_writes = false;
  bool is_unchecked = false;
  uint32_t unknowing = 0;  // owners that can't say whether it has missed writes
};

Testimony testimony_on(uint32_t position, const control::ClusterMap& map, Set set,
                       const std::vector<const ReplicaReport*>& reports) {
  Testimony testimony;
  for (uint32_t other = 0; other < set.size(); ++other) {
    if (other == position) continue;
    const ReplicaReport* report = reports[other];
    const bool works = report != nullptr && report->fragments && report->problem.empty();
    const FragmentReport said = report != nullptr ? report->fragments.value_or(FragmentReport()) : FragmentReport();
    const bool is_unchecked = (said.unchecked_positions >> position & 1) != 0;
    testimony.has_missed_writes |= (said.lacking_positions >> position & 1) != 0;
    testimony.is_unchecked |= is_unchecked;
    if (!works || is_unchecked || said.placed != map.groups[set[other].value].placed) ++testimony.unknowing;
  }
  return testimony;
}

void assess_position(const control::GroupEntry& entry, control::ErasureCode code, const ReplicaReport* report,
                     const Testimony& others, GroupCondition& group) {
  ReplicaCondition& owner = group.replicas.front();
  const bool serves = !owner.absent && report != nullptr;
  const FragmentReport own = serves ? report->fragments.value_or(FragmentReport()) : FragmentReport();
  const bool has_source = group.replicas.size() > 1 && !group.replicas.back().absent;
  PositionCondition position{.obstacle = own.obstacle};
  position.rebuilt = own.placed == entry.placed && !own.checking && !own.behind;
  position.readable = entry.rebuilding ? has_source || position.rebuilt : serves;
  position.intact = position.readable && serves && !others.has_missed_writes && (!own.behind || has_source);
  // k+1 positions were told of each write that it has missed since it was last complete.
  const bool was_complete = own.placed == entry.placed && !own.behind && (!own.checking || own.doubts > 0);
  position.complete = position.intact && was_complete && uint64_t{others.unknowing} + own.doubts <= code.data &&
                      !owner.corrupt && !owner.wiped;
  owner.votes = serves && !entry.rebuilding;
  owner.in_sync = owner.votes && position.rebuilt && !others.has_missed_writes && !others.is_unchecked;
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
    const control::ErasureCode code = map.code_of(map.groups[set.front().value].pool);
    std::vector<const ReplicaReport*> reports(set.size());
    std::ranges::transform(set, reports.begin(), report_of);
    std::vector<Id128> readable;
    for (const engine::GroupId id : set) {
      const control::GroupEntry& entry = map.groups[id.value];
      GroupCondition& group = groups[id.value];
      assess_position(entry, code, reports[entry.position], testimony_on(entry.position, map, set, reports), group);
      if (group.position && group.position->readable) readable.push_back(group.replicas.front().node);
    }
    const bool can_be_read = readable.size() >= code.data;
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

bool can_do_without_absent(const control::ClusterMap& map, const std::vector<GroupCondition>& groups, Set set) {
  const control::PoolEntry& pool = map.pools[map.groups[set.front().value].pool.value];
  const auto is_complete = [&](engine::GroupId id) {
    const std::optional<PositionCondition>& position = groups[id.value].position;
    return position && position->complete;
  };
  return pool.removed || std::ranges::count_if(set, is_complete) >= pool.code.data;
}

}  // namespace cairn::cluster
