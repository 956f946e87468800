#include "cluster/planner/feasibility.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <utility>

#include "base/units.h"
#include "cluster/planner/places.h"
#include "cluster/sets/spread.h"
#include "control/pools.h"
#include "control/sets.h"

namespace cairn::cluster {
namespace {

Error no_place(const control::Topology& topology, const control::ShardLoads& loads, control::PoolId pool,
               uint64_t needed_bytes) {
  const uint32_t usable = usable_places(topology, loads, pool);
  if (usable < wanted_places(topology.map(), pool)) {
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

// How many replicas a group may go on lacking, because the cluster has too few nodes as yet.
uint32_t excused_replicas(const control::ClusterMap& map, engine::GroupId id, const GroupCondition& before) {
  // Two failed devices must not block each other's removal, which may lower the system group's count.
  if (const control::ReplicaRule rule = map.rule_of(id); rule.max_per_node != 0)
    return rule.replicas - map.replicas_of(control::kDefaultPool);
  if (!map.is_cluster() || map.rule_of(id).domain == control::FailureDomain::device) return 0;
  const uint32_t wanted = map.rule_of(id).replicas;
  return std::min(before.unplaced, wanted - std::min(wanted, static_cast<uint32_t>(map.nodes.size())));
}

uint32_t missing_domains(const control::Topology& topology, control::PoolId pool) {
  const control::ReplicaRule rule = topology.map().rule_of(pool);
  return rule.replicas - std::min(rule.replicas, places_by_rule(topology, pool, rule.domain, 1));
}

// A replica that is missing for a moment must not excuse a new rule that can never be met.
Result<void> check_new_rules(const control::ClusterMap& map, const control::Topology& next,
                             const control::ShardLoads& loads) {
  const control::Topology before(map);
  for (const control::PoolId pool : before.pools()) {
    if (next.pool(pool).code || next.pool(pool).removed) continue;
    const control::ReplicaRule from = map.rule_of(pool);
    const control::ReplicaRule to = next.map().rule_of(pool);
    const bool is_stricter = to.replicas > from.replicas || to.domain > from.domain;
    if (is_stricter && missing_domains(next, pool) > missing_domains(before, pool))
      return no_place(next, loads, pool, 0);
  }
  return {};
}

// Adds the group's missing replicas to the loads. False: more than `excused` have no place.
bool place_missing(const control::Topology& topology, control::ShardLoads& loads, engine::GroupId id,
                   const GroupCondition& group, uint32_t excused) {
  Exclusion excluded(topology, id);
  for (const ReplicaCondition& replica : group.replicas) {
    if (!replica.misplaced && !replica.leaving) excluded.add_domain_of(replica.slot);
  }
  while (excluded.domain_count() + excused < group.wanted) {
    const auto place = loads.best(id, group.bytes, excluded.filter());
    if (!place) return false;
    loads.add({id, *place}, group.bytes);
    excluded.add_domain_of(*place);
  }
  return true;
}

// `spreads`: by the first group of a set, with the positions that stay and those that have been placed.
bool place_position(const control::Topology& topology, control::ShardLoads& loads, engine::GroupId id,
                    const std::vector<GroupCondition>& groups, std::map<engine::GroupId, Spread>& spreads) {
  const auto set = control::set_of(topology.map(), id);
  const auto [entry, is_new] = spreads.try_emplace(set.front(), topology, topology.map().groups[id.value].pool);
  Spread& spread = entry->second;
  for (const engine::GroupId other : set) {
    const ReplicaCondition& owner = groups[other.value].replicas.front();
    if (is_new && !owner.misplaced) spread.add(owner.slot.device);
  }
  const auto place = loads.best(id, groups[id.value].bytes, [&](uint32_t device) { return spread.allows(device); });
  if (!place) return false;
  loads.add({id, *place}, groups[id.value].bytes);
  spread.add(place->device);
  return true;
}

Result<std::vector<std::vector<control::ReplicaEntry>>> place_sets(const control::Topology& topology,
                                                                   control::ShardLoads& loads, control::PoolId id) {
  const control::PoolEntry& pool = topology.pool(id);
  const uint32_t width = pool.code.width();
  std::vector<std::vector<control::ReplicaEntry>> places;
  for (size_t first = 0; first < pool.groups.size(); first += width) {
    Spread spread(topology, id);
    for (size_t index = first; index < first + width; ++index) {
      const auto place = loads.best(pool.groups[index], 0, [&](uint32_t device) { return spread.allows(device); });
      if (!place) return no_place(topology, loads, id, 0);
      loads.add({pool.groups[index], *place}, 0);
      spread.add(place->device);
      places.push_back({topology.entry_of(*place)});
    }
    // Only data fragments are read, so each device gets its share of them.
    std::rotate(places.end() - width, places.end() - width + static_cast<ptrdiff_t>(first / width % width),
                places.end());
  }
  return places;
}

std::string needs_of(const control::Topology& topology, control::PoolId pool) {
  const control::PoolEntry& rule = topology.pool(pool);
  const uint32_t wanted = wanted_places(topology.map(), pool);
  const control::FailureDomain domain = wanted > 1 ? topology.map().rule_of(pool).domain : rule.domain;
  const std::string of_class = rule.device_class.empty() ? "" : fmt::format(" of class '{}'", rule.device_class);
  const char* plural = wanted == 1 ? "" : "s";
  if (domain == control::FailureDomain::device) return fmt::format("{} working device{}{}", wanted, plural, of_class);
  if (rule.fragments_per_domain > 1) {
    return fmt::format("{} working devices{}, at most {} in a {}", wanted, of_class, rule.fragments_per_domain,
                       name_of(domain));
  }
  return fmt::format("{} {}{} with a working device{}", wanted, name_of(domain), plural, of_class);
}

}  // namespace

Shortage shortage_of(const control::Topology& topology, control::PoolId pool, uint32_t usable) {
  const control::PoolEntry& rule = topology.pool(pool);
  const bool has_class = !rule.device_class.empty();
  Shortage shortage;
  shortage.what = fmt::format("pool '{}' needs {}, and {}", rule.name, needs_of(topology, pool),
                              usable == 0 ? "has none" : fmt::format("has only {}", usable));
  if (has_class) shortage.cure = fmt::format("cairn device set DEVICE --class {}; or ", rule.device_class);
  if (is_labelled(rule.domain))
    shortage.cure += fmt::format("cairn node set NODE --{} NAME; or ", name_of(rule.domain));
  if (!shortage.cure.empty()) shortage.cure.insert(0, "to provide them: ");
  const bool needs_nodes = topology.map().rule_of(pool).domain != control::FailureDomain::device;
  shortage.cure += needs_nodes && topology.map().is_cluster() ? "add a node first: cairn cluster token"
                   : needs_nodes && wanted_places(topology.map(), pool) > 1
                       ? "form a cluster first: cairn cluster init"
                       : "add a device first: cairn device add PATH";
  return shortage;
}

Result<void> check_feasible(const Survey& survey, const control::ClusterMap& next) {
  const std::vector<GroupCondition> before = assess(survey);
  const Survey changed{.map = next, .nodes = survey.nodes};
  const std::vector<GroupCondition> after = assess(changed);
  const control::Topology topology(next);
  control::ShardLoads loads = loads_of(survey, topology, after);
  TRY(check_new_rules(survey.map, topology, loads));
  std::vector<uint32_t> order;
  std::vector<uint64_t> needed_bytes(topology.pools().size());
  for (uint32_t group = 0; group < after.size(); ++group) {
    if (after[group].unplaced > 0) order.push_back(group);
    needed_bytes[next.groups[group].pool.value] += after[group].unplaced * after[group].bytes;
  }
  std::ranges::sort(order, {}, [&](uint32_t group) { return std::pair(UINT64_MAX - after[group].bytes, group); });
  std::map<engine::GroupId, Spread> spreads;
  for (const uint32_t group : order) {
    const engine::GroupId id(group);
    if (next.is_coded(id) ? place_position(topology, loads, id, after, spreads)
                          : place_missing(topology, loads, id, after[group], excused_replicas(next, id, before[group])))
      continue;
    if (after[group].unplaced <= before[group].unplaced) continue;
    const control::PoolId pool = next.groups[group].pool;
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
  if (pool.code) return place_sets(topology, loads, id);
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
