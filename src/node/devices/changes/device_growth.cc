#include "node/devices/changes/device_growth.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>

#include "base/assert.h"
#include "base/log.h"
#include "base/units.h"
#include "engine/uring_device.h"
#include "node/devices/device_file.h"
#include "node/groups/complete_keys.h"
#include "node/machine/task_limit.h"
#include "node/store/directory_keys.h"

namespace cairn::node {
namespace {

// Each takes memory and a journal. This is also the limit of the setting device.shards.
constexpr uint32_t kMostShardsAfterGrowth = 64;

uint32_t shards_that_fit(const OwnDevice& device, uint64_t bytes) {
  const uint64_t space = bytes - std::min(bytes, engine::kDeviceHeaderBytes);
  return static_cast<uint32_t>(std::min<uint64_t>(space / device.info.geometry.shard_bytes, kMostShardsAfterGrowth));
}

// What the device's only shard can be extended to; 0: it can't.
uint64_t extended_shard_bytes(const control::ClusterMap& map, const OwnDevice& device, uint64_t bytes) {
  const control::DeviceEntry* entry = map.find_device(device.info.device);
  if (entry == nullptr || entry->shards != 1) return 0;
  const auto planned = engine::plan_device(bytes, 1);
  return planned && planned->shard_bytes > device.info.geometry.shard_bytes ? planned->shard_bytes : 0;
}

// Empty: it can have shards for all of its space.
std::string limit_of_growth(const OwnDevice& device, uint64_t bytes) {
  const uint64_t usable = kMostShardsAfterGrowth * device.info.geometry.shard_bytes;
  if (bytes < usable + device.info.geometry.shard_bytes) return {};
  return fmt::format("; it can use only {} in {} shards: for more, drain it, remove it and add it again",
                     format_size(usable), kMostShardsAfterGrowth);
}

// The numbers behind the device's may be another's. New ones keep each shard on its reactor.
uint32_t first_shard_after_growth(const control::ClusterMap& map, const control::DeviceEntry& entry,
                                  uint32_t reactors) {
  uint32_t next = map.next_shard(entry.node);
  if (next == entry.first_shard + entry.shards) return entry.first_shard;
  while (next % reactors != entry.first_shard % reactors) ++next;
  return next;
}

}  // namespace

Task<Result<void>> DeviceGrowth::reopen(OwnDevice* device) {
  const Id128 id = device->info.device;
  co_await map_.rebalancer().rest();
  co_await devices_.take_offline(device, Error(Errc::unavailable, "it is being opened again"),
                                 DeviceSet::Requests::retry);
  Result<void> opened = co_await devices_.bring_online(id);
  map_.rebalancer().go_on();
  co_return opened;
}

Task<Result<void>> DeviceGrowth::extend_shard(OwnDevice* device, uint64_t bytes) {
  engine::DeviceGeometry geometry = device->info.geometry;
  geometry.shard_bytes = bytes;
  {
    Registry registry;
    engine::UringDevice ring(node_.home(), device->disk, registry);
    CO_TRY(co_await engine::grow_device({ring, devices_.setup().pool}, geometry));
  }
  LOG(info, "device {} has grown to {}", device->disk.path(), format_size(geometry.end()));
  co_return co_await reopen(device);
}

Task<Result<void>> DeviceGrowth::grow(OwnDevice* device) {
  // Without these threads, the device would stay closed.
  CO_TRY(co_await node_.blocking([] { return check_threads_for_device(); }));
  if (const uint64_t bytes = extended_shard_bytes(map_.current(), *device, device->disk.size_bytes()); bytes > 0) {
    co_return co_await extend_shard(device, bytes);
  }
  const control::DeviceEntry* listed = map_.current().find_device(device->info.device);
  if (listed == nullptr) co_return Error(Errc::not_found, "the device has just been removed");
  const control::DeviceEntry before = *listed;
  const uint32_t old_first_shard = device->first_shard;
  const uint32_t old_shards = device->info.geometry.shard_count;
  engine::DeviceInfo grown = device->info;
  grown.geometry.shard_count = shards_that_fit(*device, device->disk.size_bytes());
  if (before.shards < grown.geometry.shard_count) {
    CO_TRY(co_await format_shards(devices_.setup(), device->disk, grown, before.shards));
    Registry registry;
    engine::UringDevice ring(node_.home(), device->disk, registry);
    CO_TRY(co_await engine::grow_device({ring, devices_.setup().pool}, grown.geometry));
    // The key copy is found by the shards' numbers.
    CO_TRY(co_await NoKeyCopy(map_.control_store()).enter({before.id}));
    devices_.stores().forget(before.id);
    CO_TRY(co_await map_.change([&](control::ClusterMap& next) {
      const auto entry = std::ranges::find(next.devices, before.id, &control::DeviceEntry::id);
      if (entry == next.devices.end() || entry->shards >= grown.geometry.shard_count) return;
      entry->first_shard = first_shard_after_growth(next, *entry, node_.parts.count());
      entry->shards = grown.geometry.shard_count;
    }));
  }
  CO_TRY(co_await reopen(device));
  CO_TRY(device, devices_.find(before.id));
  LOG(info, "device {} has grown to {} shards{}", device->disk.path(), device->info.geometry.shard_count,
      limit_of_growth(*device, device->disk.size_bytes()));
  if (device->first_shard != old_first_shard) CO_TRY(co_await clear_directory_keys(node_, old_first_shard, old_shards));
  co_return Result<void>{};
}

Task<void> DeviceGrowth::grow_enlarged_devices() {
  ASSERT(devices_.is_locked());
  if (node_.home().now() < next_growth_ || (map_.current().is_cluster() && !map_.has_planner())) co_return;
  // Backwards, because a device that is opened again moves to the end.
  for (size_t i = devices_.open().size(); i-- > 0;) {
    OwnDevice* own = devices_.open()[i].get();
    const control::DeviceEntry* entry = map_.current().find_device(own->info.device);
    if (entry == nullptr || entry->draining || !own->is_self_contained()) continue;
    const uint64_t size = own->disk.size_bytes();
    if (shards_that_fit(*own, size) <= own->info.geometry.shard_count &&
        extended_shard_bytes(map_.current(), *own, size) == 0)
      continue;
    if ((co_await devices_.condition_of(own->info.device)).trouble ||
        map_.current().find_device(own->info.device) == nullptr)
      continue;
    const std::string path = own->disk.path();
    if (!is_path_of(own->disk, path)) continue;  // growth closes it, which is the end of a deleted file
    if (const Result<void> grown = co_await grow(own); !grown) {
      LOG(warn, "device {} has been enlarged, but can't use the new space yet: {}", path, grown.error().message());
      next_growth_ = node_.home().now() + seconds(10);
    }
  }
}

Task<Result<admin::DeviceAdded>> DeviceGrowth::add_again(OwnDevice* device, std::string path) {
  ASSERT(devices_.is_locked());
  const Id128 id = device->info.device;
  const engine::DeviceGeometry geometry = device->info.geometry;
  const auto size = static_cast<uint64_t>(std::max<off_t>(::lseek(device->disk.fd(), 0, SEEK_END), 0));
  const uint32_t shards = shards_that_fit(*device, size);
  const std::string limit = limit_of_growth(*device, size);
  const bool extends = extended_shard_bytes(map_.current(), *device, size) > 0;
  const bool is_extensible = geometry.shard_count == 1;
  if (geometry.shard_count >= kMostShardsAfterGrowth || (is_extensible && !extends && shards <= 1)) {
    co_return Error(Errc::already_exists, fmt::format("{} is already a device of this node{}", path, limit));
  }
  if (shards <= geometry.shard_count && !extends) {
    co_return Error(Errc::already_exists,
                    fmt::format("{} is already a device of this node; to give it another shard, enlarge it to {} MiB",
                                path, (geometry.end() + geometry.shard_bytes) / kMiB));
  }
  if (!device->is_self_contained()) {
    co_return Error(Errc::condition_failed,
                    fmt::format("{} can grow once its metadata has moved to it; see cairn device list", path));
  }
  if (const auto trouble = (co_await devices_.condition_of(id)).trouble) {
    co_return Error(Errc::condition_failed, fmt::format("{} has failed, and can't grow: {}", path, *trouble));
  }
  // A DiskFile keeps the size that it had when it was opened.
  if (device->disk.size_bytes() < size) CO_TRY(co_await reopen(device));
  CO_TRY(device, devices_.find(id));
  if (map_.current().find_device(id) == nullptr) co_return Error(Errc::not_found, "the device has just been removed");
  CO_TRY(co_await grow(device));
  if (extends) {
    co_return admin::DeviceAdded{.id = id,
                                 .shards = 1,
                                 .warning = fmt::format("the device was in use, and has grown from {} to {}",
                                                        format_size(geometry.end()), format_size(size))};
  }
  co_return admin::DeviceAdded{.id = id,
                               .shards = shards,
                               .warning = fmt::format("the device was in use, and has grown from {} to {} shards{}",
                                                      geometry.shard_count, shards, limit)};
}

}  // namespace cairn::node
