#include "cluster/planner/planner.h"

#include <algorithm>
#include <utility>

#include "cluster/maintenance.h"
#include "cluster/planner/leader_planner.h"
#include "cluster/planner/replica_planner.h"
#include "cluster/planner/split_planner.h"
#include "cluster/planner/volume_planner.h"
#include "cluster/planner/window_modes.h"
#include "cluster/recovery/diverged_replicas.h"
#include "cluster/sets/set_planner.h"

namespace cairn::cluster {
namespace {

using control::ClusterMap;
using control::NodeEntry;

const NodeEntry* node_of(const ClusterMap& map, const EtcdMember& member) {
  const auto found = std::ranges::find(map.nodes, member.peer, &NodeEntry::etcd_peer);
  return found == map.nodes.end() ? nullptr : &*found;
}

bool is_stray(const ClusterMap& map, const EtcdMember& member) {
  const NodeEntry* node = node_of(map, member);
  return node == nullptr || !node->runs_etcd;
}

bool votes_in_etcd(const NodeEntry& node, const std::vector<EtcdMember>& members) {
  return std::ranges::any_of(members, [&](auto& member) { return member.peer == node.etcd_peer && !member.learner; });
}

bool is_etcd_failing(const Survey& survey, const NodeEntry& node) {
  const auto& report = survey.nodes.at(node.id).report;
  return report && report->etcd_failing;
}

// Only if the others keep a quorum.
std::optional<uint64_t> removable_stray(const Survey& survey) {
  for (const EtcdMember& stray : survey.etcd.members) {
    if (!is_stray(survey.map, stray)) continue;
    size_t voters = 0;
    size_t up = 0;
    for (const EtcdMember& other : survey.etcd.members) {
      if (other.learner || other.id == stray.id) continue;
      const NodeEntry* node = node_of(survey.map, other);
      ++voters;
      if (node != nullptr && survey.is_up(node->id) && !is_etcd_failing(survey, *node)) ++up;
    }
    if (2 * up > voters) return stray.id;
  }
  return std::nullopt;
}

// How many other members of etcd fail together with the node, by the widest failure domain that a pool has.
size_t etcd_neighbours(const ClusterMap& map, const NodeEntry& node) {
  control::FailureDomain domain = control::FailureDomain::node;
  for (const control::PoolEntry& pool : map.pools) domain = std::max(domain, pool.domain);
  if (domain == control::FailureDomain::node) return 0;
  if (label_of(node, domain).empty()) return map.nodes.size();
  return static_cast<size_t>(std::ranges::count_if(map.nodes, [&](const NodeEntry& other) {
    return other.runs_etcd && other.id != node.id && label_of(other, domain) == label_of(node, domain);
  }));
}

// One, three or five members, one change at a time. The node itself joins etcd when the map names it.
void plan_etcd(const Survey& survey, ClusterMap& map) {
  const auto state_of = [&](const NodeEntry& node) { return survey.nodes.at(node.id).state; };
  const auto fails = [&](const NodeEntry& node) { return is_etcd_failing(survey, node); };
  if (!etcd_matches(map, survey.etcd.members)) {
    // etcd takes one learner at a time, so one that never catches up would block all changes.
    for (NodeEntry& node : map.nodes) {
      const bool is_stuck = state_of(node) >= NodeState::down || node.removing || fails(node);
      if (is_stuck && !votes_in_etcd(node, survey.etcd.members)) node.runs_etcd = false;
    }
    return;
  }
  const auto staying = std::ranges::count(map.nodes, false, &NodeEntry::removing);
  const ptrdiff_t wanted = staying >= 5 ? 5 : staying >= 3 ? 3 : 1;
  const auto is_fit = [&](const NodeEntry& node) { return !node.removing && state_of(node) != NodeState::out; };
  const auto fit = std::ranges::count_if(map.nodes, [&](auto& node) { return node.runs_etcd && is_fit(node); });
  NodeEntry& worst = *std::ranges::max_element(map.nodes, {}, [&](const NodeEntry& node) {
    return std::tuple(node.runs_etcd, node.removing, state_of(node), fails(node),
                      node.runs_etcd ? etcd_neighbours(map, node) : 0);
  });
  const auto is_spare = [&](const NodeEntry& node) {
    return !node.runs_etcd && !node.removing && survey.is_up(node.id) && !fails(node);
  };
  NodeEntry& spare = *std::ranges::min_element(
      map.nodes, {}, [&](const NodeEntry& node) { return is_spare(node) ? etcd_neighbours(map, node) : SIZE_MAX; });
  // One more than wanted, so that the member with the most neighbours can go.
  const bool spreads = fit == wanted && is_fit(worst) && survey.is_up(worst.id) && !fails(worst) &&
                       etcd_neighbours(map, spare) < etcd_neighbours(map, worst);
  if (is_spare(spare) && (fit < wanted || spreads)) {
    spare.runs_etcd = true;
    return;
  }
  // A member that fails goes first: without it the others may have a quorum to spare.
  if (fit > wanted && worst.removing) {
    const auto failing = std::ranges::find_if(map.nodes, [&](auto& node) { return node.runs_etcd && fails(node); });
    if (failing != map.nodes.end()) {
      failing->runs_etcd = false;
      return;
    }
  }
  if (fit > wanted || (fit > 0 && worst.removing) || (fit == wanted && !is_fit(worst))) worst.runs_etcd = false;
}

// A node stops when it finds itself removed, so its etcd member must have left before.
void plan_removals(const Survey& survey, ClusterMap& map) {
  constexpr Duration kMissedReportGrace = seconds(3);
  if (!etcd_matches(survey.map, survey.etcd.members)) return;
  if (std::ranges::none_of(map.nodes, &NodeEntry::removing)) return;
  const control::Topology topology(survey.map);
  std::vector<bool> in_use(map.nodes.size());
  const auto mark_nodes_of = [&](const control::GroupEntry& group) {
    for (const control::ReplicaEntry& place : group.replicas) in_use[topology.node_of(topology.slot_of(place))] = true;
  };
  std::ranges::for_each(map.groups, mark_nodes_of);
  // A node erases its devices only if it has seen a map in which they are empty.
  std::ranges::for_each(survey.map.groups, mark_nodes_of);
  for (size_t number = 0; number < in_use.size(); ++number) {
    const NodeEntry& node = survey.map.nodes[number];
    if (!node.removing || node.runs_etcd || in_use[number]) continue;
    // It stays for the audits of its dropped copies, which only a report from after the drop shows.
    const NodeObservation& seen = survey.nodes.at(node.id);
    if (seen.state == NodeState::suspect && seen.silent_for < kMissedReportGrace) continue;
    const std::optional<NodeReport>& report = seen.report;
    if (report && (report->epoch < survey.map.epoch || !report->dropped.empty())) continue;
    std::erase_if(map.devices, [&](const control::DeviceEntry& device) { return device.node == node.id; });
    std::erase_if(map.nodes, [&](const NodeEntry& other) { return other.id == node.id; });
    map.removed_nodes.push_back(node.id);
  }
}

}  // namespace

bool etcd_matches(const ClusterMap& map, const std::vector<EtcdMember>& members) {
  return std::ranges::none_of(members, [&](const EtcdMember& member) { return is_stray(map, member); }) &&
         std::ranges::all_of(map.nodes, [&](auto& node) { return !node.runs_etcd || votes_in_etcd(node, members); });
}

bool has_work_in_flight(const std::vector<GroupCondition>& groups) {
  return std::ranges::any_of(groups, [](const GroupCondition& group) {
    const auto in_flight = [](auto& replica) { return replica.leaving || (!replica.absent && !replica.votes); };
    const bool is_changing = !group.stable && !(group.position && group.replicas.front().absent);
    return group.leader && (is_changing || std::ranges::any_of(group.replicas, in_flight));
  });
}

Plan plan(const Survey& survey, const std::vector<GroupCondition>& groups) {
  if (!survey.map.is_cluster() && (!survey.map.is_single_node() || survey.map.redundant_groups() == 0)) return {};
  if (auto ended = expire_maintenance(survey)) return {.map = std::move(ended)};
  if (auto recorded = record_divergence(survey, groups)) return {.map = std::move(recorded)};
  if (auto split = plan_splits(survey, groups)) return {.map = std::move(split)};
  return plan_placement(survey, groups);
}

Plan plan_placement(const Survey& survey, const std::vector<GroupCondition>& groups) {
  if (auto changed = plan_window_modes(survey, groups)) return {.map = std::move(changed)};
  ReplicaPlan replicas = plan_replicas(survey, groups);
  ClusterMap map = survey.map;
  map.groups = std::move(replicas.groups);
  plan_leaders(survey, groups, map);
  plan_volumes(survey, groups, map);
  std::set<uint32_t> unplaced_positions = plan_sets(survey, groups, map);
  Plan next{.without_place = std::move(replicas.without_place),
            .stalled_moves = replicas.stalled_moves + static_cast<uint32_t>(unplaced_positions.size())};
  next.without_place.merge(unplaced_positions);
  if (!survey.etcd.members.empty()) {
    next.stray_etcd_member = removable_stray(survey);
    plan_etcd(survey, map);
    plan_removals(survey, map);
  }
  if (map == survey.map) return next;
  ++map.epoch;
  next.map = std::move(map);
  return next;
}

}  // namespace cairn::cluster
