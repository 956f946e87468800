// Verifies and restores both copies of a device's header.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "base/id.h"
#include "engine/device.h"
#include "engine/device_header.h"
#include "kv/device_files.h"
#include "kv/raw_device.h"

namespace cairn::node {

// Its name among the damaged files of a store.
inline constexpr const char* kHeaderDamage = "the device header";

struct HeaderCheck {
  uint64_t repaired_pages = 0;
  kv::FileDamage left{};
};

// The first valid copy; none: there is none. Fails if neither can be read. Blocks.
Result<std::optional<engine::DeviceHeader>> read_header(kv::RawDevice& device);
// Zero: it has no valid header, or another program has formatted it. Fails if neither copy can be read. Blocks.
Result<Id128> read_device_id(kv::RawDevice& device);
// The same without claiming the device, so it may be mounted or in use.
Result<Id128> read_device_id(const std::string& path);

// Replaces a corrupt or unreadable copy with the other one, if that is the header of `id` and no other program has
// formatted the device. Blocks.
HeaderCheck repair_header(kv::RawDevice& device, Id128 id);

// The first shard of a device that has lost both copies. None: it has one, or other data is in their place. Blocks.
std::optional<engine::ShardExtent> shard_behind_lost_header(kv::RawDevice& device);

// Writes both copies. Blocks.
Result<void> rewrite_header(kv::RawDevice& device, const engine::DeviceInfo& info, uint64_t device_bytes);

}  // namespace cairn::node
