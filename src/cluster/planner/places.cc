#include "cluster/planner/places.h"

#include <algorithm>
#include <map>
#include <utility>

namespace cairn::cluster {
namespace {

// Copies stop this far before a shard is full, so that clients can still write.
constexpr uint64_t kKeptFreePercent = 5;

uint32_t places_in_domains(const control::Topology& topology, control::FailureDomain domain, uint32_t most,
                           const control::ShardLoads::DeviceFilter& usable) {
  std::map<uint32_t, uint32_t> taken;
  uint32_t places = 0;
  for (uint32_t device = 0; device < topology.map().devices.size(); ++device) {
    if (usable(device) && ++taken[topology.domain_of(domain, device)] <= most) ++places;
  }
  return places;
}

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
  std::vector<uint64_t> narrow_bytes(groups.size());
  std::ranges::transform(groups, narrow_bytes.begin(), [](const auto& group) { return group.usage.narrow_bytes; });
  control::ShardLoads loads(topology, shards, std::move(bytes), narrow_bytes);
  for (uint32_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    for (const ReplicaCondition& replica : group.replicas) {
      const bool copies = group.leader && !replica.votes && !group.position;
      if (!replica.leaving) loads.add({engine::GroupId(number), replica.slot}, copies ? group.bytes : 0);
    }
  }
  return loads;
}

void add_member(control::GroupEntry& entry, const control::ReplicaEntry& place) {
  // The one replica that has the data is the only founder: empty founders could outvote it.
  if (!entry.replicated()) {
    entry.members = {1};
    entry.founders = 1;
  }
  entry.last_member = std::max(entry.last_member, std::ranges::max(entry.members)) + 1;
  entry.members.push_back(entry.last_member);
  entry.replicas.push_back(place);
}

void swap_ranks(control::GroupEntry& entry, size_t a, size_t b) {
  std::swap(entry.replicas.at(a), entry.replicas.at(b));
  std::swap(entry.members.at(a), entry.members.at(b));
}

bool enough_nodes_are_up(const Survey& survey) {
  if (std::ranges::any_of(survey.map.nodes, &control::NodeEntry::in_maintenance)) return false;
  size_t out = 0;
  for (const auto& [id, node] : survey.nodes) {
    if (node.state != NodeState::up && node.state != NodeState::out) return false;
    out += node.state == NodeState::out ? 1 : 0;
  }
  return 20 * out <= survey.nodes.size();
}

bool is_absent_and_departing(const Survey& survey, const control::Topology& topology, const ReplicaCondition& replica) {
  const control::NodeEntry& node = survey.map.nodes[topology.node_of(replica.slot)];
  return replica.absent &&
         (node.removing || (survey.map.devices[replica.slot.device].draining && survey.is_up(node.id)));
}

void Exclusion::add_domain_of(control::Slot slot) {
  if (!allows_domain_of(slot.device)) return;
  domains_.push_back(topology_.domain_of(rule_.domain, slot.device));
  if (rule_.max_per_node != 0) nodes_.push_back(topology_.node_of(slot));
}

bool Exclusion::allows_domain_of(uint32_t device) const {
  return std::ranges::count(domains_, topology_.domain_of(rule_.domain, device)) == 0 &&
         !rule_.fills_node(std::ranges::count(nodes_, topology_.node_of({.device = device})));
}

control::ShardLoads::DeviceFilter Exclusion::filter() const {
  return
      [this](uint32_t device) { return allows_domain_of(device) && std::ranges::count(hosts_, host_of(device)) == 0; };
}

uint32_t wanted_places(const control::ClusterMap& map, control::PoolId pool) {
  return std::max(map.code_of(pool).width(), map.replicas_of(pool));
}

uint32_t count_places(const control::Topology& topology, control::PoolId pool,
                      const control::ShardLoads::DeviceFilter& usable) {
  return places_in_domains(topology, topology.map().rule_of(pool).domain,
                           std::max(topology.pool(pool).fragments_per_domain, 1U), usable);
}

uint32_t places_by_rule(const control::Topology& topology, control::PoolId pool, control::FailureDomain domain,
                        uint32_t per_domain) {
  return places_in_domains(topology, domain, per_domain,
                           [&](uint32_t device) { return topology.allows(pool, device); });
}

std::optional<uint32_t> fewest_fragments_per_domain(const control::Topology& topology, control::PoolId pool,
                                                    control::FailureDomain domain) {
  const control::ErasureCode code = topology.pool(pool).code;
  for (uint32_t fragments = 1; fragments <= code.parity; ++fragments) {
    if (places_by_rule(topology, pool, domain, fragments) >= code.width()) return fragments;
  }
  return std::nullopt;
}

uint32_t usable_places(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool) {
  return count_places(topology, pool, [&](uint32_t device) { return loads.is_usable(pool, device); });
}

std::set<control::PoolId> index_pools_of(const control::ClusterMap& map, control::PoolId pool,
                                         const BucketIndexes& buckets) {
  const auto index_of = [&map](control::PoolId one) {
    return map.code_of(one) ? map.pools[one.value].index_pool : one;
  };
  std::set<control::PoolId> pools{index_of(pool)};
  if (!map.pools[pool.value].storage_classes.empty()) pools.insert({control::kDefaultPool, index_of(map.bucket_pool)});
  if (const auto more = buckets.find(pool); more != buckets.end())
    pools.insert(more->second.begin(), more->second.end());
  pools.erase(pool);
  return pools;
}

}  // namespace cairn::cluster
