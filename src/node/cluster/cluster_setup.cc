#include "node/cluster/cluster_setup.h"

#include <algorithm>

#include "base/log.h"
#include "cluster/media_classes.h"
#include "node/devices/hardware/sysfs_disk.h"
#include "upgrade/formats.h"

namespace cairn::node {
namespace {

// A group lives on one shard, so there must be at least as many. More leave room for devices and nodes to come.
constexpr uint64_t kGroupsPerShard = 4;

uint32_t groups_for(const OwnDevices& devices) {
  uint64_t shards = 0;
  for (const auto& device : devices) shards += device->info.geometry.shard_count;
  const uint64_t each = std::max(kGroupsPerShard, (control::kDefaultGroups + shards - 1) / shards);
  return static_cast<uint32_t>(shards * std::clamp<uint64_t>(control::kMaxGroups / shards, 1, each));
}

std::vector<cluster::ShardReport> empty_shards_of(const OwnDevices& devices) {
  std::vector<cluster::ShardReport> shards;
  for (const auto& device : devices) {
    const engine::DeviceGeometry& geometry = device->info.geometry;
    for (uint32_t shard = 0; shard < geometry.shard_count; ++shard)
      shards.push_back(
          {.place = {device->info.device, shard}, .total_bytes = geometry.shard_bytes - geometry.journal_bytes});
  }
  return shards;
}

// So that shards of different sizes fill up together.
void spread_by_capacity(control::ClusterMap& map, const OwnDevices& devices) {
  struct Bin {
    control::ReplicaEntry place;
    double bytes = 0;
    uint32_t groups = 0;
  };
  std::vector<Bin> bins;
  for (const cluster::ShardReport& shard : empty_shards_of(devices))
    bins.push_back({shard.place, static_cast<double>(shard.total_bytes)});
  for (control::GroupEntry& group : map.groups) {
    Bin& emptiest = *std::ranges::min_element(bins, {}, [](const Bin& bin) { return (bin.groups + 1) / bin.bytes; });
    ++emptiest.groups;
    group.replicas = {emptiest.place};
  }
}

}  // namespace

std::vector<control::DeviceEntry> entries_of(const OwnDevices& devices, Id128 node) {
  std::vector<control::DeviceEntry> entries;
  for (const auto& device : devices) {
    entries.push_back({.id = device->info.device, .node = node, .shards = device->info.geometry.shard_count});
    if (const auto disk = SysfsDisk::at(device->disk.path()))
      entries.back().device_class = disk->media(device->disk.is_rotational());
  }
  return entries;
}

Result<void> check_own_map(const control::ClusterMap& map, const Identity& identity) {
  if (std::ranges::find(map.removed_nodes, identity.node_id) != map.removed_nodes.end()) {
    return Error(Errc::condition_failed,
                 "this node was removed from its cluster, and its data is out of date; to add it again, delete its "
                 "data directory, zero the first MiB of its other devices, and start it with --join");
  }
  if (map.cluster != identity.cluster_id || map.find_node(identity.node_id) == nullptr) {
    return Error(Errc::corrupt,
                 "the cluster map in the metadata store belongs to another cluster or node: the data directory "
                 "mixes files of two nodes; restore all of it from one backup");
  }
  return {};
}

Task<Result<control::ClusterMap>> join_map(control::MapStore& maps, std::optional<control::ClusterMap> stored,
                                           Id128 cluster, control::NodeEntry self, const OwnDevices& devices,
                                           std::optional<uint64_t> groups,
                                           std::optional<cluster::Protection> protection) {
  if (!stored) {
    if (protection && !groups) groups = groups_for(devices) / protection->replicas();
    CO_TRY(auto formed, control::make_single_node_map(cluster, self, entries_of(devices, self.id),
                                                      static_cast<uint32_t>(groups.value_or(groups_for(devices)))));
    spread_by_capacity(formed, devices);
    upgrade::take_step(formed);
    if (protection) {
      CO_TRY(formed, cluster::with_first_pools(formed, empty_shards_of(devices), *protection));
      for (const std::string& line : cluster::describe_first_pools(formed)) LOG(info, "{}", line);
    }
    cluster::settle_media_classes(formed, 0);
    CO_TRY(co_await maps.replace(formed));
    co_return formed;
  }
  control::ClusterMap map = *std::move(stored);
  for (const auto& device : devices) {
    if (map.find_device(device->info.device) != nullptr) continue;
    co_return Error(Errc::corrupt,
                    "the cluster map in the metadata store describes another device: the metadata store and the device "
                    "don't belong together; restore both from the same point in time");
  }
  const auto node = std::ranges::find(map.nodes, self.id, &control::NodeEntry::id);
  self.rack = node->rack;
  self.zone = node->zone;
  if (*node == self) co_return map;
  *node = std::move(self);
  ++map.epoch;
  CO_TRY(co_await maps.replace(map));
  co_return map;
}

std::vector<control::DeviceEntry> devices_of(const control::ClusterMap& map, Id128 node) {
  std::vector<control::DeviceEntry> own;
  for (const control::DeviceEntry& device : map.devices) {
    if (device.node == node) own.push_back(device);
  }
  return own;
}

}  // namespace cairn::node
