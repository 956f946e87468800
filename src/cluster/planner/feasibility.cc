#include "cluster/planner/feasibility.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/units.h"
#include "cluster/planner/places.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

Error no_place(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool,
               uint64_t needed_bytes) {
  const uint32_t usable = usable_domains(topology, loads, pool);
  if (usable < topology.map().replicas_of(pool)) {
    const Shortage shortage = shortage_of(topology, pool, usable);
    return {Errc::condition_failed, fmt::format("{}; {}", shortage.what, shortage.cure)};
  }
  const std::string& name = topology.pool(pool).name;
  if (needed_bytes == 0) {
    return {Errc::no_space, fmt::format("the devices for pool '{}' are full; add a device, or delete data", name)};
  }
  return {Errc::no_space,
          fmt::format("pool '{}' would have to copy {}, and the devices that may take it have too "
                      "little room; add a device{}, or delete data",
                      name, format_size(needed_bytes), topology.map().is_cluster() ? " or a node" : "")};
}

// Adds the group's missing replicas to the loads. False: one has no place.
bool place_missing(const control::Topology& topology, control::ShardLoads& loads, engine::GroupId id,
                   const GroupCondition& group) {
  // In a cluster, a replica moves within its node by leaving first, and the only one can't do that.
  const bool may_stay_on_node = !topology.map().is_cluster() || group.replicas.size() > 1;
  Exclusion excluded(topology, id);
  for (const ReplicaCondition& replica : group.replicas) {
    if (!replica.misplaced && !replica.leaving) excluded.add_domain_of(replica.slot);
    if (!may_stay_on_node) excluded.add_node_of(replica.slot);
  }
  while (excluded.domain_count() < group.wanted) {
    const auto place = loads.best(id, group.bytes, excluded.filter());
    if (!place) return false;
    loads.add({id, *place}, group.bytes);
    excluded.add_domain_of(*place);
  }
  return true;
}

}  // namespace

Shortage shortage_of(const control::Topology& topology, control::PoolId pool, uint32_t usable) {
  const control::PoolEntry& rule = topology.pool(pool);
  const uint32_t replicas = topology.map().replicas_of(pool);
  const std::string_view domain = name_of(rule.domain);
  const bool has_class = !rule.device_class.empty();
  Shortage shortage;
  shortage.what =
      fmt::format("pool '{}' needs {} {}{} with a working device{}, and {}", rule.name, replicas, domain,
                  replicas == 1 ? "" : "s", has_class ? fmt::format(" of class '{}'", rule.device_class) : "",
                  usable == 0 ? "has none" : fmt::format("has only {}", usable));
  if (has_class) shortage.cure = fmt::format("cairn device set DEVICE --class {}; or ", rule.device_class);
  if (rule.domain != control::FailureDomain::node)
    shortage.cure += fmt::format("cairn node set NODE --{} NAME; or ", domain);
  if (!shortage.cure.empty()) shortage.cure.insert(0, "to provide them: ");
  shortage.cure += topology.map().is_cluster() ? "add a node first: cairn cluster token"
                   : replicas > 1              ? "form a cluster first: cairn cluster init"
                                               : "add a device first: cairn device add PATH";
  return shortage;
}

Result<void> check_feasible(const Survey& survey, const control::ClusterMap& next) {
  const std::vector<GroupCondition> before = assess(survey);
  const Survey changed{.map = next, .nodes = survey.nodes};
  const std::vector<GroupCondition> after = assess(changed);
  const control::Topology topology(next);
  control::ShardLoads loads = loads_of(survey, topology, after);
  std::vector<uint32_t> order;
  std::vector<uint64_t> needed_bytes(topology.pools().size());
  for (uint32_t group = 0; group < after.size(); ++group) {
    if (after[group].unplaced > 0) order.push_back(group);
    needed_bytes[next.groups[group].pool.value] += after[group].unplaced * after[group].bytes;
  }
  std::ranges::sort(order, {}, [&](uint32_t group) { return std::pair(UINT64_MAX - after[group].bytes, group); });
  for (const uint32_t group : order) {
    if (place_missing(topology, loads, engine::GroupId(group), after[group])) continue;
    if (after[group].unplaced <= before[group].unplaced) continue;
    const control::PoolId pool = next.groups[group].pool;
    if (next.is_cluster() && after[group].replicas.size() == 1 && usable_domains(topology, loads, pool) == 1 &&
        after[group].wanted == 1 && loads.nodes_for(pool).front() == topology.node_of(after[group].replicas[0].slot)) {
      return Error(Errc::condition_failed,
                   fmt::format("pool '{}' has one replica, and in a cluster that can only move to another node; add a "
                               "node with a device for the pool first",
                               topology.pool(pool).name));
    }
    return no_place(topology, loads, pool, needed_bytes[pool.value]);
  }
  return {};
}

Result<std::vector<std::vector<control::ReplicaEntry>>> place_pool(const Survey& survey, const control::PoolEntry& pool,
                                                                   uint32_t count) {
  std::vector<std::vector<control::ReplicaEntry>> places(count);
  control::ClusterMap next = survey.map;
  const control::PoolId id = control::add_pool(next, pool, places);
  const control::Topology topology(next);
  control::ShardLoads loads = loads_of(survey, topology, assess(survey));
  for (uint32_t index = 0; index < count; ++index) {
    const engine::GroupId group = next.pools[id.value].groups[index];
    for (Exclusion excluded(topology, group); excluded.domain_count() < next.replicas_of(id);) {
      const auto place = loads.best(group, 0, excluded.filter());
      if (!place) return no_place(topology, loads, id, 0);
      loads.add({group, *place}, 0);
      excluded.add_domain_of(*place);
      places[index].push_back(topology.entry_of(*place));
    }
    // The first one leads.
    std::ranges::rotate(places[index], places[index].begin() + index % next.replicas_of(id));
  }
  return places;
}

}  // namespace cairn::cluster
