// ClusterMap: which nodes, devices and groups there are, and where each group's replicas live. Small and explicit: a
// value that is copied, compared and handed around; whoever changes it makes a new one with the next epoch.
//
//   chunk ──▶ pool, hash ──▶ group ──▶ replicas ──▶ (device, shard) ──▶ node ──▶ poll group
//
// Shards of a node are numbered through all its devices; shard s is served by poll group s modulo the node's poll
// groups. So a node may be started with another number of reactors without moving any data. A device keeps its numbers
// for as long as it is in the map, whatever comes and goes beside it.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/id.h"
#include "base/status.h"
#include "control/placement.h"
#include "engine/types.h"

namespace cairn::control {

// The cluster formats that a map can have here. upgrade/ says what they mean, and raises older maps.
inline constexpr uint32_t kOldestMapFormat = 4;
inline constexpr uint32_t kNewestMapFormat = 5;

struct NodeEntry {
  Id128 id;
  std::string name;
  std::string address;  // of its SRPC port: "10.0.0.7:7400"
  uint16_t poll_groups = 1;
  bool draining = false;  // its replicas move to other nodes, and none to it
  bool removing = false;  // the same, and groups with no other place for a replica do without; then it leaves the map
  // Where its etcd member listens, or would if it ran one.
  std::string etcd_client = {};
  std::string etcd_peer = {};
  bool runs_etcd = false;
  // Empty: not set.
  std::string rack = {};
  std::string zone = {};
  // The host name that `address` was resolved from, if any.
  std::string host = {};
  // When the controller ends its maintenance (cluster/maintenance.h); 0: it is not in maintenance.
  uint64_t maintenance_until_unix_s = 0;

  bool in_maintenance() const { return maintenance_until_unix_s != 0; }
  bool operator==(const NodeEntry&) const = default;
};

struct DeviceEntry {
  Id128 id;
  Id128 node;
  uint32_t shards = 0;
  uint32_t first_shard = 0;       // the number of its shard 0 on the node
  bool draining = false;          // its groups are to move to other devices, and none to it
  std::string device_class = {};  // empty: none

  bool operator==(const DeviceEntry&) const = default;
};

struct ReplicaEntry {
  Id128 device;
  uint32_t shard = 0;

  bool operator==(const ReplicaEntry&) const = default;
};

// Of a group that is a part of one window (windows.h). These values are stored.
enum class WindowMode : uint8_t {
  none = 0,
  gathered = 1,  // one node is to lead all parts
  spread = 2,    // the window is too large or too busy for that
};

struct GroupEntry {
  uint64_t epoch = 0;                  // of the map that last changed it: a request made with an older map is refused
  std::vector<ReplicaEntry> replicas;  // the first one is the preferred leader
  uint64_t lost_chunks = 0;            // the epoch with which it began anew without its chunks; 0: never
  // The numbers of the replicas within their group (raft::MemberId), in the same order; never used again when one has
  // left. Empty: there is one replica, which has nobody to agree with. A replica that isn't listed any more stops
  // at once: so it is marked as `leaving` first, and taken out when the group has committed a membership without it
  // whose map_epoch is at least this entry's epoch (replica/leadership/steering.h).
  std::vector<uint32_t> members = {};
  // Those numbered up to this were there when the group began to have several; the others joined later.
  uint32_t founders = 0;
  // Members that the group is to do without. They stay reachable until it has committed that.
  std::vector<uint32_t> leaving = {};
  // The highest member number ever given out; 0: the highest of `members`.
  uint32_t last_member = 0;
  // The group holds the pool's chunks whose hash is in `range`.
  PoolId pool = {};
  engine::HashRange range = {};
  // The epoch of the map that split it off `parent`; 0: it began empty.
  uint64_t split_epoch = 0;
  engine::GroupId parent = {};
  // The epoch of the last map that restarted the group without a quorum; 0: never. Acknowledged
  // writes from before it may be missing. If `lost_chunks` is the same epoch, it began empty or from a partial copy.
  uint64_t recovered = 0;
  // The member that is to restart the group as its only voter; 0 once it has.
  uint32_t survivor = 0;
  // How often `recovered` or `lost_chunks` has been set. Earlier releases do not count.
  uint32_t losses = 0;
  // The member that `last_member` is to replace; 0: none.
  // In a coded group that has a source: 1 if that source has every write that the position
  // acknowledged before its owner changed; 0: it may lack some.
  uint32_t replaced = 0;

  // In a coded pool (sets.h). Such a group has no members. Its first replica owns it, and a second one is the source of
  // a rebuild.
  uint32_t position = 0;
  uint64_t placed = 0;      // the epoch of the map that gave it its owner
  bool rebuilding = false;  // the owner may lack fragments that were written before that

  // The members that have writes which the group has lost, and the leaving members whose writes the
  // operator has given up.
  std::vector<uint32_t> diverged = {};
  std::vector<uint32_t> discarded = {};
  // The epoch of the last recovery that may have lost acknowledged writes, and `losses` after it.
  uint64_t lost_writes = 0;
  uint32_t losses_at_lost_writes = 0;
  WindowMode window_mode = WindowMode::none;

  bool is_leaving(uint32_t member) const;
  bool replicated() const { return !members.empty(); }

  bool operator==(const GroupEntry&) const = default;
};

// No two replicas of a group are in the same one. In the order of their width.
enum class FailureDomain : uint8_t { device, node, rack, zone };

// Any `data` of a stripe's `data + parity` fragments give all its bytes.
struct ErasureCode {
  static constexpr uint32_t kMinData = 2;
  static constexpr uint32_t kMaxData = 12;
  static constexpr uint32_t kMaxParity = 4;
  static constexpr uint32_t kMaxWidth = kMaxData + kMaxParity;

  uint32_t data = 0;  // 0: no code
  uint32_t parity = 0;

  explicit operator bool() const { return data != 0; }
  uint32_t width() const { return data + parity; }
  bool is_valid() const { return data >= kMinData && data <= kMaxData && parity >= 1 && parity <= kMaxParity; }
  bool operator==(const ErasureCode&) const = default;
};

struct ReplicaRule {
  uint32_t replicas = 1;
  FailureDomain domain = FailureDomain::node;
  // Only the system group can have this limit, with the domain `device`. Zero: none.
  uint32_t max_per_node = 0;

  bool fills_node(ptrdiff_t replicas_on_node) const { return max_per_node != 0 && replicas_on_node >= max_per_node; }
};

struct PoolEntry {
  std::string name = {};
  uint32_t replicas = 0;  // 0: the default pool's, which in a cluster is the map's
  FailureDomain domain = FailureDomain::node;
  std::string device_class = {};  // empty: any device
  // Invariant: ascending by range and position, and the ranges cover all hashes. Derived from the groups' entries
  // (pools.h).
  std::vector<engine::GroupId> groups = {};
  // Group numbers are permanent, so a removed pool keeps its groups for the next new pool.
  bool removed = false;
  // The S3 storage classes whose objects have their data here.
  std::vector<std::string> storage_classes = {};

  // A coded pool holds only the data of objects. Its code never changes.
  ErasureCode code = {};
  uint32_t fragments_per_domain = 0;  // of one stripe, at most
  PoolId index_pool = {};             // for the indexes and the small objects of buckets that are created in it
  // A storage class was taken from it, and objects of that class may remain.
  bool had_storage_classes = false;
  // The windows that have fewer groups than they are to have (windows.h).
  std::map<engine::Window, uint32_t> pending_widths = {};

  bool operator==(const PoolEntry&) const = default;
};

struct ClusterMap {
  Id128 cluster;
  uint64_t epoch = 0;  // 0: no map
  std::vector<NodeEntry> nodes;
  std::vector<DeviceEntry> devices;
  std::vector<GroupEntry> groups;  // by number
  // How many replicas each group is to have, on as many nodes. 0: a single node that has formed no cluster.
  uint32_t replicas = 0;
  // Nodes that were members once. They never come back under these ids.
  std::vector<Id128> removed_nodes = {};
  // What each node may copy to rebuild or rebalance replicas, in bytes per second. 0: it yields to clients by itself.
  uint64_t rebuild_rate = 0;
  // Grows each time etcd is founded anew; data of an earlier generation is worthless.
  uint32_t etcd_generation = 0;
  uint32_t format = kOldestMapFormat;
  // By number; the first is the default pool.
  std::vector<PoolEntry> pools = {};
  // How many groups the map began with. An id that names no group has its keys in one of these.
  uint32_t first_groups = 0;
  // The pool of new buckets that name none.
  PoolId bucket_pool = {};
  // TCP between machines uses TLS. It is decided when the cluster is formed.
  bool encrypts_network = false;

  bool is_cluster() const { return replicas != 0; }
  bool is_single_node() const { return !is_cluster() && nodes.size() == 1; }
  bool operator==(const ClusterMap&) const = default;

  uint32_t group_count() const { return static_cast<uint32_t>(groups.size()); }
  // The system group if the chunk's pool is newer than this map; holds() is false then.
  engine::GroupId group_of_chunk(const engine::ChunkId& chunk) const;
  bool holds(engine::GroupId group, const engine::ChunkId& chunk) const;
  // Never changes for a given id. The group may be newer than this map.
  engine::GroupId group_of_key(const Id128& salt) const;
  engine::HashRange range_of(engine::GroupId group) const;
  // How many replicas the pool's groups are to have; at least 1.
  uint32_t replicas_of(PoolId pool) const;
  // A single node has no domains but its devices.
  ReplicaRule rule_of(PoolId pool) const;
  // Its pool's, except that the system group is as strong as the index of any coded pool.
  ReplicaRule rule_of(engine::GroupId group) const;
  // No code: the pool is replicated, or newer than this map.
  ErasureCode code_of(PoolId pool) const { return pool.value < pools.size() ? pools[pool.value].code : ErasureCode(); }
  // Such a group has no keys.
  bool is_coded(engine::GroupId group) const {
    return group.value < groups.size() && static_cast<bool>(code_of(groups[group.value].pool));
  }
  // The planner places a redundant group also on a single node, which moves its other groups by itself (balance.h).
  bool is_redundant(engine::GroupId group) const;
  uint32_t redundant_groups() const;

  const NodeEntry* find_node(const Id128& id) const;
  const DeviceEntry* find_device(const Id128& id) const;
  // Null: no such group.
  const GroupEntry* find_group(engine::GroupId group) const {
    return group.value < groups.size() ? &groups[group.value] : nullptr;
  }

  struct Location {
    Id128 node;
    Id128 device;
    uint32_t shard = 0;
    uint16_t poll_group = 0;
  };
  // None: the map doesn't know the device or node (never of a map that has been checked).
  std::optional<Location> locate(const ReplicaEntry& replica) const;
  // Of the group's first replica, which leads it as long as there is only one.
  std::optional<Location> locate(engine::GroupId group) const;

  // A number that no shard of the node has, and none after it.
  uint32_t next_shard(const Id128& node) const;

  // Everything that is referred to exists, once. Errors: invalid_argument, naming what is wrong.
  Result<void> check() const;

  std::string encode() const;
  // Checked. Errors: corrupt, unsupported (with Reason::old_format if upgrade::read_map() can read it).
  static Result<ClusterMap> decode(std::string_view bytes);
};

// The first map of a cluster of one node, with the default pool: group g on shard g modulo the shards of all its
// devices. The devices get their numbers here.
Result<ClusterMap> make_single_node_map(Id128 cluster, NodeEntry node, std::vector<DeviceEntry> devices,
                                        uint32_t groups = kDefaultGroups);

}  // namespace cairn::control
