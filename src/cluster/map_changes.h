// The changes of the cluster map that operators and joining nodes ask for. Each checks first and changes nothing when
// it refuses, and each may be applied twice (MapChange). `map` has the next epoch already.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include <functional>
#include <set>
#include "cluster/survey.h"
#include "control/cluster_map.h"

namespace cairn::cluster {

inline constexpr uint32_t kMaxReplicas = 7;

// For a plan, which holds only for the map that it was made from. `next` outlives the change. Errors: condition_failed.
std::function<Result<void>(control::ClusterMap&)> replace_map_by(const control::ClusterMap& next);

// By its name, its address, or the first four or more digits of its id. Errors: not_found, invalid_argument.
Result<control::NodeEntry> find_node(const control::ClusterMap& map, std::string_view name);

// Also the number of poll groups.
void take_addresses(control::NodeEntry& entry, const control::NodeEntry& self);
// Whether the others can tell this node from all of them, and reach it. Errors: invalid_argument, already_exists.
Result<void> check_address(const control::ClusterMap& map, const control::NodeEntry& self);
// Enters a new node with its devices, or the new addresses and poll groups of a known one.
Result<void> register_node(control::ClusterMap& map, const control::NodeEntry& self,
                           const std::vector<control::DeviceEntry>& devices);

// The map for a new etcd whose only member is `self`, made from the newest map that is known.
control::ClusterMap with_new_etcd(control::ClusterMap map, const control::NodeEntry& self);

// A dead node is removed if the pools with redundancy can do without it, and a lost one in any case.
enum class Departure : uint8_t { stay, drain, remove, remove_dead, remove_lost };
// The groups of pools with one replica, except the default pool, that are lost with this node or device. Whoever
// declares it lost gives them up. On a single node: the replicated groups that have no quorum without this device.
std::set<engine::GroupId> unreplicated_groups_on(const Survey& survey, const Id128& owner);
// Whether the data is safe without the node, and has room elsewhere. Errors: condition_failed, no_space.
Result<void> check_departure(const Survey& survey, const Id128& node, Departure how);
Result<void> set_departure(control::ClusterMap& map, const Id128& node, Departure how);
// Whether the device's replicas have room elsewhere. Errors: condition_failed, no_space.
Result<void> check_device_drain(const Survey& survey, const Id128& device);

}  // namespace cairn::cluster
