#include "cluster/map_changes.h"

#include <fmt/format.h>

#include <algorithm>

#include "cluster/media_classes.h"
#include "cluster/planner/feasibility.h"
#include "cluster/recovery/hidden_writes.h"
#include "reactor/address.h"

namespace cairn::cluster {
namespace {

// A node that is away may know later maps of the lost etcd. Their epochs and member numbers must not recur.
constexpr uint64_t kEpochGap = uint64_t{1} << 20;
constexpr uint32_t kMemberGap = 1000;

// `owner` is a node or a device. A device may be drained if all its groups have a leader to copy from.
Result<void> check_not_rolled_back(const Survey& survey, const Id128& owner) {
  for (const GroupCondition& group : assess(survey)) {
    for (const ReplicaCondition& replica : group.replicas) {
      const bool is_affected = replica.node == owner || (replica.place.device == owner && !group.leader);
      if (!is_affected || !is_rolled_back(survey, replica)) continue;
      return Error(Errc::condition_failed,
                   fmt::format("node {} has gone back to an earlier state; first resolve that as cairn health advises",
                               survey.map.find_node(replica.node)->name));
    }
  }
  return {};
}

bool on_loopback(const control::NodeEntry& node) {
  const auto address = Address::parse(node.address);
  return address && address->is_loopback();
}

// Also if the node is draining already.
Result<void> check_room(Survey survey, const control::NodeEntry& node) {
  control::ClusterMap next = survey.map;
  TRY(set_departure(next, node.id, Departure::drain));
  TRY(set_departure(survey.map, node.id, Departure::stay));
  Result<void> feasible = check_feasible(survey, next);
  if (feasible) return feasible;
  return std::move(feasible).error().with_context(fmt::format("without node {}", node.name));
}

}  // namespace

std::function<Result<void>(control::ClusterMap&)> replace_map_by(const control::ClusterMap& next) {
  return [&next](control::ClusterMap& map) -> Result<void> {
    if (map.epoch != next.epoch) return Error(Errc::condition_failed, "the cluster map was changed concurrently");
    map = next;
    return {};
  };
}

Result<control::NodeEntry> find_node(const control::ClusterMap& map, std::string_view name) {
  const control::NodeEntry* found = nullptr;
  for (const control::NodeEntry& node : map.nodes) {
    if (node.name != name && (name.empty() || node.host != name) && node.address != name &&
        (name.size() < 4 || !node.id.to_string().starts_with(name))) {
      continue;
    }
    if (found != nullptr) return Error(Errc::invalid_argument, "several nodes match; give a longer prefix of the id");
    found = &node;
  }
  if (found == nullptr) return Error(Errc::not_found, "no such node: specify an id or address from cairn node list");
  return *found;
}

void take_addresses(control::NodeEntry& entry, const control::NodeEntry& self) {
  entry.address = self.address;
  entry.poll_groups = self.poll_groups;
  entry.etcd_client = self.etcd_client;
  entry.etcd_peer = self.etcd_peer;
}

Result<void> check_address(const control::ClusterMap& map, const control::NodeEntry& self) {
  for (const control::NodeEntry& other : map.nodes) {
    if (other.id == self.id) continue;
    if (on_loopback(self) && !on_loopback(other)) {
      return Error(Errc::invalid_argument,
                   fmt::format("the other nodes can't reach this one at {}; set cluster.address to an IP address of "
                               "this machine that they can reach",
                               self.address));
    }
    if (!on_loopback(self) && on_loopback(other)) {
      return Error(Errc::invalid_argument,
                   fmt::format("node {} listens on loopback ({}) and this one on {}; set cluster.address on all nodes "
                               "or on none",
                               other.name, other.address, self.address));
    }
    for (const std::string* mine : {&self.address, &self.etcd_client, &self.etcd_peer}) {
      if (*mine != other.address && *mine != other.etcd_client && *mine != other.etcd_peer) continue;
      return Error(Errc::already_exists,
                   fmt::format("{0} belongs to node {1}; set another ports.base, or if this node replaces it, first "
                               "run: cairn node remove {1} --dead",
                               *mine, other.name));
    }
  }
  return {};
}

Result<void> register_node(control::ClusterMap& map, const control::NodeEntry& self,
                           const std::vector<control::DeviceEntry>& devices) {
  if (std::ranges::find(map.removed_nodes, self.id) != map.removed_nodes.end()) {
    return Error(Errc::permission_denied, "this node was removed from the cluster; join with an empty data directory");
  }
  TRY(check_address(map, self));
  const auto known = std::ranges::find(map.nodes, self.id, &control::NodeEntry::id);
  if (known != map.nodes.end()) {
    if (known->runs_etcd && known->etcd_peer != self.etcd_peer &&
        std::ranges::count(map.nodes, true, &control::NodeEntry::runs_etcd) == 1) {
      return Error(
          Errc::condition_failed,
          fmt::format("this node runs the only member of etcd, which still responds at {}; stop it there first",
                      known->etcd_peer));
    }
    // Its member is known to etcd by the old address. The planner replaces it.
    if (known->etcd_peer != self.etcd_peer || known->etcd_client != self.etcd_client) known->runs_etcd = false;
    take_addresses(*known, self);
    return {};
  }
  map.nodes.push_back(self);
  for (control::DeviceEntry device : devices) {
    device.first_shard = map.next_shard(self.id);
    map.devices.push_back(device);
  }
  settle_media_classes(map, map.devices.size() - devices.size());
  return {};
}

control::ClusterMap with_new_etcd(control::ClusterMap map, const control::NodeEntry& self) {
  const bool replaces_one = map.etcd_generation++ > 0;
  map.epoch += replaces_one ? kEpochGap : 1;
  for (control::NodeEntry& node : map.nodes) {
    node.runs_etcd = node.id == self.id;
    if (node.runs_etcd) take_addresses(node, self);
  }
  for (control::GroupEntry& group : map.groups) {
    if (!replaces_one || !group.replicated()) continue;
    group.last_member = std::max(group.last_member, std::ranges::max(group.members)) + kMemberGap;
    group.epoch = map.epoch;
  }
  return map;
}

std::set<engine::GroupId> unreplicated_groups_on(const Survey& survey, const Id128& owner) {
  std::set<engine::GroupId> found;
  const auto is_there = [&](const ReplicaCondition& replica) {
    return replica.node == owner || replica.place.device == owner;
  };
  const auto is_as_expected = [&](const ReplicaCondition& replica) { return replica.absent == is_there(replica); };
  const std::vector<GroupCondition> groups = assess(survey);
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    const control::GroupEntry& entry = survey.map.groups[id.value];
    const bool is_meant =
        survey.map.is_single_node() ? entry.replicated() : group.wanted == 1 && entry.pool != control::kDefaultPool;
    if (group.leader || group.position || !is_meant) continue;
    if (std::ranges::any_of(group.replicas, is_there) && std::ranges::all_of(group.replicas, is_as_expected))
      found.insert(id);
  }
  return found;
}

Result<void> check_departure(const Survey& survey, const Id128& id, Departure how) {
  const control::NodeEntry* node = survey.map.find_node(id);
  if (node == nullptr || how == Departure::stay) return {};
  const bool up = survey.is_up(id);
  if (how == Departure::remove && !up) {
    return Error(
        Errc::condition_failed,
        fmt::format("node {0} does not respond; start it, or if it is lost: cairn node remove {0} --dead", node->name));
  }
  const auto has_diverged_there = [&](const GroupCondition& group) {
    return std::ranges::any_of(group.replicas, [&](const ReplicaCondition& one) {
      return one.node == id && one.diverged && !one.absent && !one.leaving;
    });
  };
  if (std::ranges::any_of(assess(survey), has_diverged_there)) {
    return Error(Errc::condition_failed,
                 fmt::format("node {} has acknowledged writes that its groups have lost; first keep them or give them "
                             "up, as cairn health shows",
                             node->name));
  }
  if (how == Departure::drain || how == Departure::remove) {
    TRY(check_not_rolled_back(survey, id));
    return check_room(survey, *node);
  }
  if (up) {
    return Error(
        Errc::condition_failed,
        fmt::format("node {} is up; remove it without --dead or --lost, so that its data moves first", node->name));
  }
  const auto unavailable = std::ranges::count_if(assess(survey), [&](const GroupCondition& group) {
    return !group.leader && !group.position &&
           std::ranges::find(group.replicas, id, &ReplicaCondition::node) != group.replicas.end();
  });
  const auto stuck = unavailable - std::ssize(unreplicated_groups_on(survey, id));
  if (stuck == 0) return {};
  return Error(Errc::condition_failed, fmt::format("{} groups have no quorum without node {}; cairn health names the "
                                                   "nodes to bring back; if they are lost: cairn cluster recover",
                                                   stuck, node->name));
}

Result<void> check_device_drain(const Survey& survey, const Id128& id) {
  TRY(check_not_rolled_back(survey, id));
  control::ClusterMap next = survey.map;
  for (control::DeviceEntry& device : next.devices) device.draining = device.draining || device.id == id;
  Result<void> feasible = check_feasible(survey, next);
  if (feasible) return feasible;
  return std::move(feasible).error().with_context("without this device");
}

Result<void> set_departure(control::ClusterMap& map, const Id128& id, Departure how) {
  const auto node = std::ranges::find(map.nodes, id, &control::NodeEntry::id);
  if (node == map.nodes.end()) return {};
  node->draining = how != Departure::stay;
  if (how != Departure::drain) node->removing = node->draining;
  return {};
}

}  // namespace cairn::cluster
