// Verifies both copies of a device's header.
#pragma once

#include <cstdint>

#include "base/id.h"
#include "kv/device_files.h"
#include "kv/raw_device.h"

namespace cairn::node {

struct HeaderCheck {
  uint64_t repaired_pages = 0;
  kv::FileDamage left{};
};

// Replaces a corrupt or unreadable copy with the other one, if that is the header of `id`. Blocks.
HeaderCheck repair_header(kv::RawDevice& device, Id128 id);

}  // namespace cairn::node
