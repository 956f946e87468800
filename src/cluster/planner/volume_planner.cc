#include "cluster/planner/volume_planner.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <tuple>

#include "cluster/planner/load_planner.h"
#include "cluster/planner/places.h"
#include "cluster/planner/volume_moves.h"
#include "control/window_shards.h"
#include "control/windows.h"

namespace cairn::cluster {
namespace {

// A full shard can't wait for the rebuild delay or the end of maintenance. The absent replica is replaced early, if
// that leaves a place for the crowded one. With only one place, the crowded replica takes it as a last resort.
void relieve_degraded_group(VolumeMoves& moves, control::ShardLoads::Replica crowded) {
  const control::Topology& topology = moves.topology();
  const GroupCondition& group = moves.condition(crowded.group);
  const auto absent = std::ranges::find_if(group.replicas, &ReplicaCondition::absent);
  if (absent == group.replicas.end()) return;
  const auto has_turn = [&](uint32_t device) { return moves.takes_copies(topology.node_of({.device = device})); };
  const control::ShardLoads::DeviceFilter for_crowded = moves.targets_for(crowded.group, crowded.slot);
  const auto relief =
      moves.loads().emptier(crowded, [&](uint32_t device) { return has_turn(device) && for_crowded(device); });
  if (!relief) return;
  const control::FailureDomain domain = topology.map().rule_of(crowded.group).domain;
  const control::ShardLoads::DeviceFilter for_absent = moves.targets_for(crowded.group, absent->slot);
  const auto to = moves.loads().best(crowded.group, group.bytes, [&](uint32_t device) {
    return has_turn(device) && for_absent(device) &&
           topology.node_of({.device = device}) != topology.node_of(absent->slot) &&
           topology.domain_of(domain, device) != topology.domain_of(domain, relief->device);
  });
  if (to) return moves.move(crowded.group, absent->slot, *to);
  if (group.whole_replicas() + 1 == group.wanted && moves.loads().is_nearly_full(crowded.slot))
    moves.move(crowded.group, crowded.slot, *relief);
}

// Within its node if that helps, since that changes no leader.
void relieve_replica(VolumeMoves& moves, control::ShardLoads::Replica replica) {
  const control::Topology& topology = moves.topology();
  const uint32_t own = topology.node_of(replica.slot);
  const control::ShardLoads::DeviceFilter allowed = moves.targets_for(replica.group, replica.slot);
  std::optional<control::Slot> to = shard_for_window(moves.loads(), replica.group, own, {.allowed = allowed});
  if (!to) {
    const bool may_leave = moves.is_at_rest({&replica.group, 1});
    to = moves.loads().emptier(replica, [&](uint32_t device) {
      const uint32_t node = topology.node_of({.device = device});
      return (may_leave || node == own) && moves.takes_copies(node) && allowed(device);
    });
  }
  if (!to) return relieve_degraded_group(moves, replica);
  if (moves.takes_copies(topology.node_of(*to))) moves.move(replica.group, replica.slot, *to);
}

void relieve_crowded_shards(VolumeMoves& moves, const std::vector<Bundle>& bundles) {
  // First those whose place matters least, and of those the largest.
  std::vector<std::tuple<int, uint64_t, engine::GroupId, control::Slot>> candidates;
  for (const Bundle bundle : bundles) {
    for (const engine::GroupId id : bundle) {
      const GroupCondition& group = moves.condition(id);
      for (size_t rank = 0; rank < group.replicas.size(); ++rank) {
        const ReplicaCondition& replica = group.replicas[rank];
        if (!replica.is_whole() || !moves.loads().is_short_of_space({id, replica.slot})) continue;
        const int cost = (rank == 0 ? 1 : 0) + (rank < 2 && bundle.size() > 1 ? 2 : 0);
        if (!moves.loads().is_negligible(id)) candidates.emplace_back(cost, UINT64_MAX - group.bytes, id, replica.slot);
      }
    }
  }
  std::ranges::sort(candidates);
  for (const auto& [cost, size, group, slot] : candidates) {
    if (moves.is_steady(group) && moves.loads().is_short_of_space({group, slot})) relieve_replica(moves, {group, slot});
  }
}

// The window's leader and its successor: the nodes that have most of it, and then those that lead most of it.
std::vector<uint32_t> home_nodes(const VolumeMoves& moves, Bundle window) {
  std::map<uint32_t, std::tuple<size_t, size_t, size_t>> scores;
  for (const engine::GroupId group : window) {
    size_t rank = 0;
    for (const ReplicaCondition& replica : moves.condition(group).replicas) {
      const uint32_t node = moves.topology().node_of(replica.slot);
      if (replica.absent || moves.place_on(group, node) != replica.slot) continue;
      auto& [held, first, second] = scores[node];
      ++held;
      first += rank == 0 ? 1 : 0;
      second += rank++ == 1 ? 1 : 0;
    }
  }
  std::vector<uint32_t> nodes;
  while (!scores.empty() && nodes.size() < std::min(moves.condition(window.front()).wanted, 2U)) {
    nodes.push_back(std::ranges::max_element(scores, {}, [](const auto& one) { return one.second; })->first);
    scores.erase(nodes.back());
  }
  return nodes;
}

void rank_home_nodes_first(VolumeMoves& moves, Bundle window) {
  if (!std::ranges::all_of(window, [&](engine::GroupId group) { return moves.is_steady(group); })) return;
  // If one successor has taken over, the ranks stay, so that the window returns with its node.
  const auto has_same_leader = [&](engine::GroupId group) {
    return moves.condition(group).leader == moves.condition(window.front()).leader;
  };
  if (!moves.is_at_rest(window) && std::ranges::all_of(window, has_same_leader)) return;
  const std::vector<uint32_t> homes = home_nodes(moves, window);
  for (const engine::GroupId group : window) moves.rank_first(group, homes);
}

void copy_to_home_nodes(VolumeMoves& moves, Bundle window) {
  const std::vector<uint32_t> homes = home_nodes(moves, window);
  for (const uint32_t home : homes) {
    for (const engine::GroupId group : window) {
      if (moves.place_on(group, home) || !moves.is_steady(group) || !moves.takes_copies(home)) continue;
      const std::vector<control::Slot> siblings = moves.siblings_of(group, window);
      for (const control::Slot from : std::views::reverse(moves.places(group))) {
        if (std::ranges::count(homes, moves.topology().node_of(from)) > 0) continue;
        const auto to = shard_for_window(moves.loads(), group, home,
                                         {siblings, moves.places(group).front(), moves.targets_for(group, from)});
        if (!to) continue;
        moves.move(group, from, *to);
        break;
      }
    }
  }
}

// One rank at a time, so that followers can choose the reactors that their leaders have got.
void use_different_shards(VolumeMoves& moves, Bundle window) {
  bool found = false;
  for (size_t rank = 0; !found && rank < moves.places(window.back()).size(); ++rank) {
    for (const engine::GroupId group : std::views::reverse(window)) {
      if (rank >= moves.places(group).size()) continue;
      const control::Slot from = moves.places(group)[rank];
      const std::vector<control::Slot> siblings = moves.siblings_of(group, window);
      const auto leader = rank == 0 ? std::nullopt : std::optional(moves.places(group).front());
      const auto to =
          better_shard_for_window(moves.loads(), {group, from}, {siblings, leader, moves.targets_for(group, from)});
      found = found || to.has_value();
      if (to && moves.takes_copies(moves.topology().node_of(*to))) moves.move(group, from, *to);
    }
  }
}

// All that one node has of the window moves together.
void move_to_emptier_node(VolumeMoves& moves, control::PoolId pool, Bundle window) {
  const control::ShardLoads& loads = moves.loads();
  if (std::ranges::all_of(window, [&](engine::GroupId group) { return loads.is_negligible(group); })) return;
  std::map<uint32_t, uint64_t> bytes;
  bool is_in_use = false;
  for (const engine::GroupId group : window) {
    is_in_use = is_in_use || moves.condition(group).is_in_use();
    for (const control::Slot slot : moves.places(group))
      bytes[moves.topology().node_of(slot)] += moves.condition(group).bytes;
  }
  std::optional<std::pair<double, uint32_t>> fullest;
  for (const auto& [node, held] : bytes) {
    const std::pair fill(loads.node_fill(pool, node, 0), node);
    if (!is_in_use || node != moves.leader_of(window.front())) fullest = std::max(fullest.value_or(fill), fill);
  }
  if (!fullest) return;
  const auto [fill, from] = *fullest;
  std::vector<std::pair<double, uint32_t>> targets;
  for (const uint32_t node : loads.nodes_for(pool)) {
    const double after = loads.node_fill(pool, node, bytes[from]);
    if (after + loads.tolerance(pool) / 2 < fill && !bytes.contains(node)) targets.emplace_back(after, node);
  }
  std::ranges::sort(targets);
  for (const auto& [after, node] : targets) {
    if (!moves.takes_copies(node) || moves.move_bundle(window, from, node)) return;
  }
}

}  // namespace

void plan_volumes(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map) {
  if (std::ranges::none_of(groups, &GroupCondition::is_narrow)) return;
  VolumeMoves moves(survey, groups, map);
  // Unlike a balance, the order within a window need not wait for a node that is out.
  const bool arranges = !is_outage(survey, groups) && std::ranges::all_of(survey.map.nodes, [&](const auto& node) {
    return !node.in_maintenance() && (survey.is_up(node.id) || survey.nodes.at(node.id).state == NodeState::out);
  });
  const bool balances = arranges && enough_nodes_are_up(survey);
  for (const control::PoolId pool : moves.topology().pools()) {
    const std::vector<Bundle> bundles = moves.bundles(pool);
    if (bundles.empty()) continue;
    relieve_crowded_shards(moves, bundles);
    for (const Bundle window : bundles) {
      if (window.size() == 1) continue;
      rank_home_nodes_first(moves, window);
      const engine::Window number = control::window_of_hash(survey.map.range_of(window.front()).first);
      if (!arranges || survey.map.pools[pool.value].pending_widths.contains(number)) continue;
      if (moves.is_at_rest(window)) copy_to_home_nodes(moves, window);
      if (moves.is_at_rest(window)) use_different_shards(moves, window);
      if (balances && moves.is_at_rest(window)) move_to_emptier_node(moves, pool, window);
    }
    if (balances) plan_load(moves, pool, bundles);
  }
}

}  // namespace cairn::cluster
