#include "cluster/advice.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/map_changes.h"
#include "cluster/media_classes.h"
#include "cluster/planner/places.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

using control::FailureDomain;

// Fewer have no quorum without one of them.
constexpr uint32_t kFewestNodesToSpread = 3;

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

// Of a pool whose failure domain is the device. The functions below return "" if they have no advice.
std::string advice_to_spread(const control::Topology& topology, control::PoolId id) {
  const control::PoolEntry& pool = topology.pool(id);
  const uint32_t wanted = wanted_places(topology.map(), id);
  const uint32_t nodes = places_by_rule(topology, id, FailureDomain::node, 1);
  if (wanted == 1 || nodes < std::min(wanted, kFewestNodesToSpread)) return "";
  const bool fits = !pool.code || fewest_fragments_per_domain(topology, id, FailureDomain::node);
  return fmt::format(
      "pool '{0}' survives the loss of devices, but perhaps not that of a node; to spread it{1}: cairn pool set {0} "
      "--failure-domain node{2}",
      pool.name,
      fits ? "" : fmt::format(", provide {} devices, of which a node counts for at most {}", wanted, pool.code.parity),
      pool.code || nodes >= wanted ? "" : fmt::format(" --replicas {}", nodes));
}

std::string advice_for_fragments(const control::Topology& topology, control::PoolId id) {
  const control::PoolEntry& pool = topology.pool(id);
  const uint32_t fewest = fewest_fragments_per_domain(topology, id, pool.domain).value_or(pool.fragments_per_domain);
  if (pool.code.parity / fewest <= pool.code.parity / pool.fragments_per_domain) return "";
  return fmt::format(
      "pool '{0}' has up to {1} fragments of a stripe in one {2}; to survive more failures: cairn pool set {0} "
      "--fragments-per-domain {3}",
      pool.name, pool.fragments_per_domain, name_of(pool.domain), fewest);
}

// `rule`: of groups in pool `holder`, without which the objects of `coded` can't be found.
std::string advice_for_index(const control::Topology& topology, const control::PoolEntry& coded, control::PoolId holder,
                             control::ReplicaRule rule) {
  const uint32_t wanted = std::min(2 * (coded.code.parity / coded.fragments_per_domain) + 1, kMaxReplicas);
  const auto suffices = [&] { return rule.replicas >= wanted && rule.domain >= coded.domain; };
  // With a limit for each node, the group also survives as much as fewer replicas on separate nodes.
  if (!suffices() && rule.max_per_node != 0)
    rule = {.replicas = rule.replicas / 2 / rule.max_per_node * 2 + 1, .domain = FailureDomain::node};
  if (suffices()) return "";
  const FailureDomain domain = std::max(rule.domain, coded.domain);
  const bool fits = places_by_rule(topology, holder, domain, 1) >= wanted;
  const std::string& device_class = topology.pool(holder).device_class;
  std::string condition = fits ? "" : fmt::format(", grow to {} {}s", wanted, name_of(domain));
  bool drops_class = false;
  if (!fits && !device_class.empty()) {
    control::ClusterMap unrestricted = topology.map();
    unrestricted.pools[holder.value].device_class.clear();
    drops_class = places_by_rule(control::Topology(unrestricted), holder, domain, 1) >= wanted;
    condition = drops_class
                    ? fmt::format(" while fewer than {} {}s have class '{}'", wanted, name_of(domain), device_class)
                    : fmt::format("{} with class '{}'", condition, device_class);
  }
  return fmt::format(
      "pool '{0}' survives fewer failures than its erasure code, since it depends on pool '{1}'; to match the code{2}: "
      "cairn pool set {1} --replicas {3} --failure-domain {4}{5}",
      coded.name, topology.pool(holder).name, condition, wanted, name_of(domain), drops_class ? " --class any" : "");
}

// The first step only, since it may change what the next one should be.
std::string advice_for_pool(const control::Topology& topology, control::PoolId id, const BucketIndexes& buckets) {
  const control::ClusterMap& map = topology.map();
  const control::PoolEntry& pool = topology.pool(id);
  const uint32_t devices = places_by_rule(topology, id, FailureDomain::device, 1);
  const bool spans_devices = map.rule_of(id).domain == FailureDomain::device;
  // A count of one that the operator has chosen needs no advice.
  if (spans_devices && map.is_single_node() && wanted_places(map, id) == 1 && pool.replicas == 0 && devices > 1)
    return advice_for_one_copy(map, pool.name, devices);
  if (const uint32_t wanted = wanted_places(map, id);
      map.is_cluster() && map.nodes.size() == 1 && !spans_devices && wanted > 1 && devices >= wanted) {
    return fmt::format(
        "pool '{0}' rebuilds no copies until more nodes have joined; to use the devices of this one meanwhile: cairn "
        "pool set {0} --failure-domain device",
        pool.name);
  }
  std::string advice = spans_devices ? advice_to_spread(topology, id) : "";
  if (!pool.code) return advice;
  if (advice.empty()) advice = advice_for_fragments(topology, id);
  for (const control::PoolId index : index_pools_of(map, id, buckets)) {
    if (advice.empty()) advice = advice_for_index(topology, pool, index, map.rule_of(index));
  }
  if (advice.empty())
    advice = advice_for_index(topology, pool, control::kDefaultPool, map.rule_of(control::kSystemGroup));
  if (advice.empty()) advice = advice_for_ssds(map, pool.index_pool);
  return advice;
}

}  // namespace

std::vector<std::string> protection_advice(const control::ClusterMap& map, const BucketIndexes& buckets) {
  std::vector<std::string> advice;
  const control::Topology topology(map);
  for (const control::PoolId id : topology.pools()) {
    if (!topology.pool(id).removed) advice.push_back(advice_for_pool(topology, id, buckets));
  }
  std::erase(advice, "");
  return advice;
}

}  // namespace cairn::cluster
