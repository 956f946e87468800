#include "control/topology.h"

#include <algorithm>

#include "base/assert.h"

namespace cairn::control {
namespace {

std::vector<uint32_t> number_domains(const ClusterMap& map, FailureDomain domain) {
  std::map<std::string_view, uint32_t> known;
  std::vector<uint32_t> numbers;
  numbers.reserve(map.nodes.size());
  for (const NodeEntry& node : map.nodes) {
    numbers.push_back(known.try_emplace(label_of(node, domain), static_cast<uint32_t>(known.size())).first->second);
  }
  return numbers;
}

}  // namespace

std::string_view name_of(FailureDomain domain) {
  if (domain == FailureDomain::device) return "device";
  return domain == FailureDomain::zone ? "zone" : domain == FailureDomain::rack ? "rack" : "node";
}

const std::string& label_of(const NodeEntry& node, FailureDomain domain) {
  return domain == FailureDomain::zone ? node.zone : domain == FailureDomain::rack ? node.rack : node.name;
}

double share_of(const ClusterMap& map, engine::GroupId group) {
  const uint64_t width = std::max(map.code_of(map.groups[group.value].pool).width(), 1U);
  return static_cast<double>(map.range_of(group).size()) / static_cast<double>(width * engine::HashRange().size());
}

Topology::Topology(const ClusterMap& map)
    : map_(map),
      first_shards_{0},
      racks_(number_domains(map, FailureDomain::rack)),
      zones_(number_domains(map, FailureDomain::zone)) {
  std::map<Id128, uint32_t> nodes;
  for (uint32_t node = 0; node < map.nodes.size(); ++node) nodes[map.nodes[node].id] = node;
  for (uint32_t device = 0; device < map.devices.size(); ++device) {
    devices_[map.devices[device].id] = device;
    nodes_.push_back(nodes.at(map.devices[device].node));
    first_shards_.push_back(first_shards_.back() + map.devices[device].shards);
  }
}

std::optional<Slot> Topology::find(const ReplicaEntry& place) const {
  const auto found = devices_.find(place.device);
  if (found == devices_.end() || place.shard >= map_.devices[found->second].shards) return std::nullopt;
  return Slot{.device = found->second, .shard = place.shard};
}

Slot Topology::slot_of(const ReplicaEntry& place) const {
  const std::optional<Slot> slot = find(place);
  ASSERT(slot.has_value());
  return *slot;
}

std::vector<PoolId> Topology::pools() const {
  std::vector<PoolId> all;
  while (all.size() < map_.pools.size()) all.emplace_back(static_cast<uint8_t>(all.size()));
  return all;
}

bool Topology::has_class_of(PoolId id, uint32_t device) const {
  const std::string& wanted = pool(id).device_class;
  return wanted.empty() || wanted == map_.devices[device].device_class;
}

bool Topology::allows(PoolId id, uint32_t device) const {
  const NodeEntry& node = map_.nodes[nodes_[device]];
  if (map_.devices[device].draining || node.draining || node.removing || !has_class_of(id, device)) return false;
  return !is_labelled(pool(id).domain) || !label_of(node, pool(id).domain).empty();
}

uint32_t Topology::domain_of(FailureDomain domain, uint32_t device) const {
  if (domain == FailureDomain::device) return device;
  const uint32_t node = nodes_[device];
  return domain == FailureDomain::zone ? zones_[node] : domain == FailureDomain::rack ? racks_[node] : node;
}

}  // namespace cairn::control
