// Survey: the cluster as one node sees it at one moment, and what follows from that for each group. A plain value: the
// planner and the health report are functions of it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "cluster/report.h"
#include "control/cluster_map.h"
#include "control/topology.h"

namespace cairn::cluster {

enum class NodeState : uint8_t {
  up,
  suspect,  // does not answer, but only briefly, or etcd still hears from it
  down,
  out,  // down for so long that its replicas are rebuilt elsewhere
};
std::string_view name_of(NodeState state);

struct NodeObservation {
  NodeState state = NodeState::suspect;
  Duration silent_for{};
  Duration clock_offset{};             // its wall clock minus ours
  std::optional<NodeReport> report{};  // Invariant: present if and only if it is up
};

struct EtcdMember {
  uint64_t id = 0;
  std::string name{};  // empty until it has started once
  std::string peer{};  // host:port
  bool learner = false;
};

struct EtcdObservation {
  std::string problem{};  // why it can't be used, or ""
  Duration failed_for{};
  std::vector<EtcdMember> members{};
  Id128 controller{};
};

// By the pool of a bucket's data, the pools of such buckets' indexes. The map does not know those of converted buckets.
using BucketIndexes = std::map<control::PoolId, std::set<control::PoolId>>;

struct Survey {
  control::ClusterMap map{};
  std::map<Id128, NodeObservation> nodes{};  // Invariant: has every node of the map
  EtcdObservation etcd{};
  Duration rebuild_after = seconds(600);
  BucketIndexes bucket_indexes{};                      // only for health and for naming losses
  std::set<std::pair<uint32_t, uint32_t>> diverged{};  // groups and members; see DivergedReplicas
  uint64_t unix_s = 0;                                 // when it was taken

  bool is_up(const Id128& node) const { return nodes.at(node).state == NodeState::up; }
  // Of all nodes that are up. They point into `nodes`.
  std::vector<const ShardReport*> shard_reports() const;
};

struct ReplicaCondition {
  control::ReplicaEntry place{};
  control::Slot slot{};
  Id128 node{};
  uint32_t member = 0;
  bool leaving = false;
  bool misplaced = false;  // its device is draining, or the pool's rule excludes it
  bool votes = false;      // says the leader
  bool in_sync = false;    // says the leader; never while it is absent
  bool absent = false;     // its node does not answer, or it has failed
  Duration absent_for{};
  bool corrupt = false;            // it has pages that are not repaired yet
  bool diverged = false;           // it has acknowledged writes that its group has lost
  bool wiped = false;              // its device works, but will not open again
  bool lost_keys = false;          // its device can't read some keys, which may be of this group
  bool in_maintenance = false;     // its node is
  bool rebuild_suspended = false;  // its node is in maintenance, and does not respond
  // Set if its device shares a disk with others: a failure domain that differs from all device numbers.
  std::optional<uint32_t> shared_disk{};

  bool is_whole() const { return votes && in_sync; }
  // `owners` are nodes or devices.
  bool is_absent_on(const std::set<Id128>& owners) const {
    return absent && (owners.contains(node) || owners.contains(place.device));
  }
};

// What a group of a coded pool has beside that. Its first replica is in sync if it is known to have all its fragments.
struct PositionCondition {
  bool readable = false;  // its owner, or the source of its rebuild, serves the fragments
  bool intact = false;    // and none is known to be missing
  bool complete = false;  // its owner is known to have every acknowledged fragment, without corruption
  bool rebuilt = false;   // its new owner has them all
  bool crowded = false;   // its device or failure domain has more of the set than the pool allows
  std::string obstacle{};
};

struct GroupCondition {
  std::vector<ReplicaCondition> replicas{};  // in the map's order
  // The node. A position has one, perhaps that of another position, as long as its set can be read.
  std::optional<Id128> leader{};
  // The leader knows this entry of the map, and has no change of membership in flight.
  bool stable = false;
  uint64_t bytes = 0;
  uint32_t wanted = 1;  // replicas
  // How many more it needs in order to have those on allowed devices, each in a failure domain of its own.
  uint32_t unplaced = 0;
  std::optional<PositionCondition> position{};
  std::vector<uint32_t> earlier_voters{};  // as in ReplicaReport
  control::GroupUsage usage{};
  bool is_moving = false;  // it has both a replica and its replacement
  bool is_narrow = false;  // it holds narrow volumes, or is a part of a window

  // No change is in flight, and each replica is a voter that is intact or absent.
  bool is_steady() const;
  // Hosts would notice another leader.
  bool is_in_use() const { return is_narrow && (!usage.is_known() || usage.load >= control::kIdleLoad); }
  size_t whole_replicas() const;
  bool is_degraded() const { return leader && whole_replicas() < wanted; }
};

// A single node moves and splits its other groups by itself.
inline bool is_planned(const control::ClusterMap& map, engine::GroupId group) {
  return !map.is_single_node() || map.is_redundant(group);
}

// By group number.
std::vector<GroupCondition> assess(const Survey& survey);

// So many nodes are away that they are more likely to come back than to be lost, and rebuilding would only add load.
bool is_outage(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
