#include "cluster/tolerance.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <span>

#include "cluster/map_changes.h"
#include "cluster/planner/places.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

// `domains`: one for each good replica or position. The fullest domains fail first.
uint32_t survivable_failures(std::vector<uint32_t> domains, size_t needed) {
  std::vector<size_t> counts;
  std::ranges::sort(domains);
  for (size_t i = 0; i < domains.size(); ++i) {
    if (i == 0 || domains[i] != domains[i - 1]) counts.push_back(0);
    ++counts.back();
  }
  std::ranges::sort(counts, std::greater());
  uint32_t failures = 0;
  for (size_t left = domains.size(); failures < counts.size() && left - counts[failures] >= needed; ++failures) {
    left -= counts[failures];
  }
  return failures;
}

uint32_t failures_of_group(const control::Topology& topology, const GroupCondition& group,
                           control::FailureDomain domain) {
  std::vector<uint32_t> domains;
  for (const ReplicaCondition& replica : group.replicas) {
    if (replica.is_whole()) domains.push_back(topology.domain_of(domain, replica.slot.device));
  }
  const auto voters = static_cast<size_t>(std::ranges::count_if(group.replicas, &ReplicaCondition::votes));
  return survivable_failures(std::move(domains), voters / 2 + 1);
}

uint32_t failures_of_pool(const control::Topology& topology, const std::vector<GroupCondition>& groups,
                          const control::PoolEntry& pool, control::FailureDomain domain) {
  uint32_t fewest = UINT32_MAX;
  std::vector<uint32_t> domains;
  for (const engine::GroupId id : pool.groups) {
    const GroupCondition& group = groups[id.value];
    if (!group.position) {
      fewest = std::min(fewest, failures_of_group(topology, group, domain));
      continue;
    }
    if (group.position->intact) domains.push_back(topology.domain_of(domain, group.replicas.front().slot.device));
    if (topology.map().groups[id.value].position + 1 == pool.code.width()) {
      fewest = std::min(fewest, survivable_failures(std::exchange(domains, {}), pool.code.data));
    }
  }
  return fewest;
}

std::string advice_for_one_copy(const control::ClusterMap& map, const std::string& pool, uint32_t devices) {
  // A converted bucket leaves its index here, which must survive as much as the data.
  uint32_t most_parity = 0;
  for (const control::PoolEntry& other : map.pools)
    most_parity = std::max(most_parity, other.removed ? 0 : other.code.parity);
  std::string advice = fmt::format(
      "pool '{0}' keeps one copy, so the loss of any of its {1} devices loses data; for {2} copies: cairn pool set {0} "
      "--replicas {2} --failure-domain device",
      pool, devices, std::min(devices, std::clamp(2 * most_parity + 1, 3U, kMaxReplicas)));
  if (devices < 3 || pool != control::kDefaultPoolName || most_parity > 0) return advice;
  const uint32_t parity = devices >= 6 ? 2 : 1;
  return advice + fmt::format(
                      "; for objects in less space: cairn pool create NAME --erasure {}+{} --default-for-buckets, and "
                      "for each existing bucket: cairn bucket convert BUCKET --pool NAME",
                      std::min(devices - parity, 8U), parity);
}

}  // namespace

Tolerance tolerance_of(const control::Topology& topology, const std::vector<GroupCondition>& groups,
                       control::PoolId id) {
  const control::PoolEntry& pool = topology.pool(id);
  Tolerance tolerance{.domain = topology.map().rule_of(id).domain};
  tolerance.failures = failures_of_pool(topology, groups, pool, tolerance.domain);
  const auto limit_by = [&tolerance](Tolerance::Limit limit, uint32_t failures) {
    if (failures >= tolerance.failures) return;
    tolerance.failures = failures;
    tolerance.limit = limit;
  };
  if (pool.code)
    limit_by(Tolerance::Limit::index,
             failures_of_pool(topology, groups, topology.pool(pool.index_pool), tolerance.domain));
  limit_by(Tolerance::Limit::system_group,
           failures_of_group(topology, groups[control::kSystemGroup.value], tolerance.domain));
  return tolerance;
}

std::vector<std::string> protection_advice(const control::ClusterMap& map) {
  std::vector<std::string> advice;
  const control::Topology topology(map);
  for (const control::PoolId id : topology.pools()) {
    const control::PoolEntry& pool = topology.pool(id);
    if (pool.removed || map.rule_of(id).domain != control::FailureDomain::device) continue;
    const uint32_t devices = count_places(topology, id, [&](uint32_t device) { return topology.allows(id, device); });
    const uint32_t wanted = wanted_places(map, id);
    // A count of one that the operator has chosen needs no advice.
    if (map.is_single_node() && wanted == 1 && pool.replicas == 0 && devices > 1)
      advice.push_back(advice_for_one_copy(map, pool.name, devices));
    if (wanted > 1 && map.nodes.size() >= wanted) {
      advice.push_back(
          fmt::format("pool '{0}' survives the loss of devices, but perhaps not that of a node; to spread it: cairn "
                      "pool set {0} --failure-domain node",
                      pool.name));
    }
  }
  return advice;
}

}  // namespace cairn::cluster
