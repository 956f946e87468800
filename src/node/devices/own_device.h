// A device of this node, open for as long as it belongs to it. The reactors share it: each has its own ring on it
// (device_seat.h).
#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "engine/device.h"
#include "engine/disk_file.h"
#include "node/store/device_store.h"

namespace cairn::node {

struct OwnDevice {
  engine::DiskFile disk;
  engine::DeviceInfo info;
  uint32_t first_shard = 0;              // the number of its shard 0 on this node, as the cluster map has it
  std::unique_ptr<DeviceStore> store{};  // null: it has none
  // The only device of a cluster's node stays open even if none of its shards does, so that it can be rebuilt.
  bool stays_open = false;
  std::optional<bool> encrypted{};  // by dm-crypt; set by DeviceKeeper, on reactor 0

  bool is_self_contained() const { return store != nullptr && store->is_complete(); }
};

using OwnDevices = std::vector<std::unique_ptr<OwnDevice>>;

template <typename DevicePointer>
std::vector<std::string> paths_of(const std::vector<DevicePointer>& devices) {
  std::vector<std::string> paths;
  paths.reserve(devices.size());
  for (const DevicePointer& device : devices) paths.push_back(device->disk.path());
  return paths;
}

}  // namespace cairn::node
