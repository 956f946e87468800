#include "cluster/pool_checks.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/printable.h"
#include "cluster/map_changes.h"
#include "cluster/planner/places.h"
#include "control/pool_names.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

constexpr size_t kMaxLabelBytes = 63;

Result<void> check_storage_classes(const control::ClusterMap& map, const std::string& pool,
                                   const std::vector<std::string>& classes) {
  constexpr size_t kMaxStorageClasses = 16;
  if (classes.size() > kMaxStorageClasses) {
    return Error(Errc::invalid_argument, fmt::format("a pool has at most {} storage classes", kMaxStorageClasses));
  }
  for (const std::string& name : classes) {
    TRY(check_label("storage class", name));
    if (name.empty() || name == "STANDARD" || name == "REDUCED_REDUNDANCY") {
      return Error(
          Errc::invalid_argument,
          fmt::format("objects of class '{}' are in their bucket's pool; choose another name, such as STANDARD_IA",
                      name));
    }
    const std::optional<control::PoolId> other = control::pool_of_storage_class(map, name);
    if (other && control::name_of(map, *other) != pool) {
      return Error(
          Errc::condition_failed,
          fmt::format("pool '{1}' has storage class {0}; take it away first: cairn pool set {1} --storage-class ''",
                      name, control::name_of(map, *other)));
    }
  }
  return {};
}

// `pool`: with the rule applied.
Result<void> check_coded_rule(const PoolRule& rule, const control::PoolEntry& pool) {
  if (!pool.code) {
    if (!rule.fragments_per_domain) return {};
    return Error(Errc::invalid_argument, "only an erasure-coded pool has fragments");
  }
  if (rule.replicas)
    return Error(Errc::invalid_argument,
                 "an erasure-coded pool has no replicas; those of its index pool can be set there");
  const uint64_t most = pool.domain == control::FailureDomain::device ? 1 : pool.code.parity;
  if (const uint64_t count = rule.fragments_per_domain.value_or(1); count >= 1 && count <= most) return {};
  return Error(Errc::invalid_argument, fmt::format("a {} may hold at least one fragment of a stripe and at most {}",
                                                   name_of(pool.domain), most));
}

}  // namespace

Result<void> check_label(std::string_view what, std::string_view label) {
  const auto is_alphanumeric = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  const auto fits = [&](char c) { return is_alphanumeric(c) || c == '.' || c == '_' || c == '-'; };
  if (label.empty() ||
      (label.size() <= kMaxLabelBytes && is_alphanumeric(label[0]) && std::ranges::all_of(label, fits))) {
    return {};
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a valid {}: use up to {} letters, digits, '.', '_' and '-', and begin with a "
                           "letter or a digit",
                           printable(label), what, kMaxLabelBytes));
}

Result<void> check_rule(const control::ClusterMap& map, const PoolRule& rule, const control::PoolEntry& pool) {
  TRY(check_label("device class", rule.device_class.value_or("")));
  if (rule.storage_classes) TRY(check_storage_classes(map, pool.name, *rule.storage_classes));
  TRY(check_coded_rule(rule, pool));
  const uint64_t replicas = rule.replicas.value_or(1);
  if (replicas < 1 || replicas > kMaxReplicas) {
    return Error(Errc::invalid_argument, fmt::format("the replica count must be from 1 to {}", kMaxReplicas));
  }
  const uint32_t places = std::max(pool.code.width(), pool.replicas);
  if (places <= 1 || map.is_cluster() || pool.domain == control::FailureDomain::device) return {};
  return Error(Errc::condition_failed,
               fmt::format("{0} {1} need {0} nodes, and this is a single node; form a cluster first: cairn cluster "
                           "init; or keep them on different devices: --failure-domain device",
                           places, pool.code ? "fragments" : "replicas"));
}

Result<void> check_labelled(const control::ClusterMap& map, control::PoolId pool) {
  const control::Topology topology(map);
  const control::FailureDomain domain = topology.pool(pool).domain;
  if (!is_labelled(domain)) return {};
  for (const engine::GroupId group : topology.pool(pool).groups) {
    for (const control::ReplicaEntry& place : map.groups[group.value].replicas) {
      const control::NodeEntry& node = map.nodes[topology.node_of(topology.slot_of(place))];
      if (node.draining || !label_of(node, domain).empty()) continue;
      return Error(Errc::condition_failed,
                   fmt::format("node {0} holds replicas of pool '{1}' and has no {2}; set it first: cairn node set {0} "
                               "--{2} NAME",
                               node.name, topology.pool(pool).name, name_of(domain)));
    }
  }
  return {};
}

}  // namespace cairn::cluster
