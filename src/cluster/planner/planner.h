// The controller's decisions: from a survey to the next cluster map. Deterministic, and without state of its own.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

struct Plan {
  std::optional<control::ClusterMap> map{};     // with the next epoch; none: nothing to change now
  std::optional<uint64_t> stray_etcd_member{};  // to be removed from etcd
  std::set<uint32_t> without_place{};           // groups that need a replica which fits nowhere
  uint32_t stalled_moves = 0;                   // those of them that can hold up a drain
};

Plan plan(const Survey& survey, const std::vector<GroupCondition>& groups);
// The last part of plan(): where replicas, leaders and etcd members go.
Plan plan_placement(const Survey& survey, const std::vector<GroupCondition>& groups);

// Whether a move or a change of members is in flight, so that the next plan may soon be another.
bool has_work_in_flight(const std::vector<GroupCondition>& groups);

// The members of etcd are exactly the nodes that the map names, and all of them vote.
bool etcd_matches(const control::ClusterMap& map, const std::vector<EtcdMember>& members);

}  // namespace cairn::cluster
