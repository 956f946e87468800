#include "cluster/sets/set_problems.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <string>

#include "base/health_codes.h"
#include "cluster/sets/set_conditions.h"

namespace cairn::cluster {
namespace {

// Of the sets of one pool.
struct SetCounts {
  uint32_t all = 0;
  uint32_t unavailable = 0;
  uint32_t incomplete = 0;
  uint32_t degraded = 0;
  uint32_t checking = 0;
  uint32_t crowded = 0;
  uint32_t fewest_intact = control::ErasureCode::kMaxWidth;
  bool absences = false;
  Duration absent_for{};
  std::string obstacle{};
};

void count_set(const control::ClusterMap& map, const std::vector<GroupCondition>& groups, Set set,
               const std::set<uint32_t>& without_place, SetCounts& counts, Health& health) {
  uint32_t intact = 0;
  uint32_t whole = 0;
  bool crowded = false;
  bool absences = false;
  bool waits = false;
  uint64_t bytes = 0;
  for (const engine::GroupId id : set) bytes = std::max(bytes, groups[id.value].bytes);
  for (const engine::GroupId id : set) {
    const GroupCondition& group = groups[id.value];
    const ReplicaCondition& owner = group.replicas.front();
    const PositionCondition position = group.position.value_or(PositionCondition());
    intact += position.intact ? 1 : 0;
    whole += owner.is_whole() || group.replicas.size() > 1 ? 1 : 0;
    crowded |= position.crowded;
    absences |= std::ranges::any_of(group.replicas, &ReplicaCondition::absent);
    waits |= !position.obstacle.empty();
    counts.absences |= owner.absent;
    counts.absent_for = std::max(counts.absent_for, owner.absent_for);
    if (!position.obstacle.empty()) counts.obstacle = position.obstacle;
    const bool moves = owner.misplaced && !without_place.contains(id.value);
    if (owner.absent || (position.intact && owner.votes && !moves)) continue;
    ++health.copying_groups;
    health.bytes_to_copy += owner.is_whole() ? bytes : bytes - group.bytes;
  }
  ++counts.all;
  const bool can_be_read = groups[set.front().value].leader.has_value();
  counts.absences |= absences && !can_be_read;
  if (can_be_read && absences && waits && !can_do_without_absent(map, groups, set)) ++counts.incomplete;
  counts.crowded += crowded ? 1 : 0;
  if (!can_be_read) {
    const bool is_removed = map.pools[map.groups[set.front().value].pool.value].removed;
    ++(is_removed ? counts.incomplete : counts.unavailable);
  } else if (intact < set.size()) {
    ++counts.degraded;
    counts.fewest_intact = std::min(counts.fewest_intact, intact);
  } else if (whole < set.size()) {
    ++counts.checking;
  }
}

void explain_pool(const control::PoolEntry& pool, const SetCounts& counts, Health& health) {
  const auto sets = [&](uint32_t count) {
    return fmt::format("{} of {} sets of pool '{}'", count, counts.all, pool.name);
  };
  const auto effect = [&](const char* on_objects) {
    return pool.removed ? "no object is at risk: the pool has been removed" : on_objects;
  };
  const std::string wait =
      counts.obstacle.empty() ? "wait: cairn health --wait 1h" : "the repair waits: " + counts.obstacle;
  const std::string bring_back = pool.removed ? "repair or replace the nodes and devices listed here"
                                              : "bring back the nodes and devices listed here; to give up one that is "
                                                "lost, with the objects that need it: cairn "
                                                "node remove NODE --lost, or cairn device remove DEVICE --lost";
  if (counts.unavailable > 0) {
    health.problems.emplace_back(
        health_code::kSetsUnavailable,
        fmt::format("{} have fewer than {} readable positions", sets(counts.unavailable), pool.code.data),
        counts.absent_for, effect("reads of their objects fail"), counts.absences ? bring_back : wait);
  }
  if (counts.incomplete > 0) {
    health.problems.emplace_back(health_code::kSetsIncomplete,
                                 fmt::format("{} have fewer than {} positions with all their fragments",
                                             sets(counts.incomplete), pool.code.data),
                                 counts.absent_for,
                                 effect("some objects may be unreadable; cairn check lost names them"), bring_back);
  }
  if (counts.degraded > 0) {
    health.problems.emplace_back(
        health_code::kSetsDegraded, fmt::format("{} lack fragments", sets(counts.degraded)), counts.absent_for,
        effect(counts.fewest_intact <= pool.code.data
                   ? "some objects have no parity left: one more failure loses them"
                   : "their objects survive fewer failures, and are read more slowly"),
        counts.absences && counts.obstacle.empty() ? "repair the nodes and devices listed here" : wait);
  }
  if (counts.checking > 0) {
    health.problems.emplace_back(health_code::kSetsUnchecked,
                                 fmt::format("{} are comparing their fragments", sets(counts.checking)), Duration{},
                                 "a position may have missed writes", wait);
  }
  if (counts.crowded > 0) {
    health.healthy = false;
    health.problems.emplace_back(
        health_code::kSetsCrowded,
        fmt::format("{} have too many fragments on one device or in one failure domain", sets(counts.crowded)),
        Duration{}, effect("their objects survive fewer failures"),
        fmt::format("add a device{} if the pool has too few; the fragments then move by themselves",
                    health.is_cluster ? " or a node" : ""));
  }
}

}  // namespace

void explain_sets(const Survey& survey, const std::vector<GroupCondition>& groups,
                  const std::set<uint32_t>& without_place, Health& health) {
  std::map<control::PoolId, SetCounts> pools;
  for (const Set set : sets_of(survey.map))
    count_set(survey.map, groups, set, without_place, pools[survey.map.groups[set.front().value].pool], health);
  for (const auto& [pool, counts] : pools) explain_pool(survey.map.pools[pool.value], counts, health);
}

}  // namespace cairn::cluster
