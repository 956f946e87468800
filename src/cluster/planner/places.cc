#include "cluster/planner/places.h"

#include <algorithm>
#include <set>
#include <utility>

namespace cairn::cluster {
namespace {

// Copies stop this far before a shard is full, so that clients can still write.
constexpr uint64_t kKeptFreePercent = 5;

}  // namespace

control::ShardLoads loads_of(const Survey& survey, const control::Topology& topology,
                             const std::vector<GroupCondition>& groups) {
  std::vector<control::ShardLoads::Shard> shards;
  for (const auto& [id, node] : survey.nodes) {
    if (!node.report) continue;
    for (const ShardReport& shard : node.report->shards) {
      const std::optional<control::Slot> slot = topology.find(shard.place);
      if (!slot || topology.map().devices[slot->device].node != id || !shard.problem.empty()) continue;
      const uint64_t kept = std::min(shard.free_bytes(), shard.total_bytes / 100 * kKeptFreePercent);
      shards.push_back({.slot = *slot, .total_bytes = shard.total_bytes, .room_bytes = shard.free_bytes() - kept});
    }
  }
  std::vector<uint64_t> bytes(topology.map().groups.size());
  std::ranges::transform(groups, bytes.begin(), &GroupCondition::bytes);
  control::ShardLoads loads(topology, shards, std::move(bytes));
  for (uint32_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    for (const ReplicaCondition& replica : group.replicas) {
      const bool copies = group.leader && !replica.votes;
      if (!replica.leaving) loads.add({engine::GroupId(number), replica.slot}, copies ? group.bytes : 0);
    }
  }
  return loads;
}

void Exclusion::add_domain_of(control::Slot slot) {
  const uint32_t node = topology_.node_of(slot);
  if (allows_domain_of(node)) domains_.push_back(topology_.domain_of(pool_, node));
}

bool Exclusion::allows_domain_of(uint32_t node) const {
  return std::ranges::count(domains_, topology_.domain_of(pool_, node)) == 0;
}

control::ShardLoads::NodeFilter Exclusion::filter() const {
  return [this](uint32_t node) { return allows_domain_of(node) && std::ranges::count(nodes_, node) == 0; };
}

uint32_t usable_domains(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool) {
  std::set<uint32_t> domains;
  for (const uint32_t node : loads.nodes_for(pool)) domains.insert(topology.domain_of(pool, node));
  return static_cast<uint32_t>(domains.size());
}

}  // namespace cairn::cluster
