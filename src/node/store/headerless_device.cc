#include "node/store/headerless_device.h"

#include <algorithm>
#include <span>

#include "control/cluster_map.h"
#include "engine/geometry.h"
#include "engine/recorded_extent.h"
#include "kv/raw_device.h"
#include "node/store/device_store.h"
#include "upgrade/migration.h"

namespace cairn::node {
namespace {

// Returns a view of `region`.
std::span<const std::byte, engine::kSuperblockRegionBytes> read_superblocks(const engine::DiskFile& disk,
                                                                            uint64_t offset,
                                                                            const kv::PageBuffer& region) {
  kv::PosixDevice raw(disk.fd());
  for (uint64_t at = 0; at < engine::kSuperblockRegionBytes; at += engine::kSuperblockSpacing) {
    const auto page = region.span().subspan(at, engine::kPageBytes);
    if (!raw.read(offset + at, page)) std::ranges::fill(page, '\0');
  }
  return std::as_bytes(region.span()).first<engine::kSuperblockRegionBytes>();
}

std::optional<engine::ShardExtent> read_shard_extent(const engine::DiskFile& disk, uint64_t offset) {
  const kv::PageBuffer region(engine::kSuperblockRegionBytes);
  return engine::recorded_extent(read_superblocks(disk, offset, region));
}

}  // namespace

std::optional<engine::DeviceInfo> identify_by_store(const engine::DiskFile& disk) {
  const auto first = read_shard_extent(disk, engine::kDeviceHeaderBytes);
  if (!first || first->length == 0) return std::nullopt;
  const auto record = DeviceStore::read_record(disk, first->device).value_or(std::nullopt);
  if (!record) return std::nullopt;
  const auto recorded = upgrade::read_map(record->map);
  if (!recorded) return std::nullopt;
  // The map of a removed device may no longer list it, so the superblocks give the number of shards.
  engine::DeviceGeometry geometry{
      .shard_count = 1, .shard_bytes = first->length, .journal_bytes = first->journal_bytes};
  for (uint32_t shard = 1; shard < engine::kMaxShards && geometry.shard_offset(shard + 1) <= disk.size_bytes();
       ++shard) {
    const auto extent = read_shard_extent(disk, geometry.shard_offset(shard));
    if (extent && extent->device == first->device) geometry.shard_count = shard + 1;
  }
  return engine::DeviceInfo{
      .device = first->device, .cluster = recorded->map.cluster, .geometry = geometry, .has_store = true};
}

std::optional<engine::DeviceInfo> identify_by_store(const engine::DiskFile& disk, Id128 cluster) {
  const auto info = identify_by_store(disk);
  return info && info->cluster == cluster ? info : std::nullopt;
}

bool has_unidentified_data(const engine::DiskFile& disk) {
  const kv::PageBuffer region(engine::kSuperblockRegionBytes);
  return engine::records_write_limit(read_superblocks(disk, engine::kDeviceHeaderBytes, region)) &&
         !identify_by_store(disk);
}

}  // namespace cairn::node
