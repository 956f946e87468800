// What "auto" comes to on this machine.
#pragma once

#include <algorithm>
#include <cstdint>

#include "base/status.h"
#include "node/config/settings.h"

namespace cairn::node {

// What a process may use, which in a container is less than what the hardware has.
struct Machine {
  uint64_t cores = 1;
  uint64_t memory_bytes = 0;
  uint64_t memory_high_bytes = UINT64_MAX;  // sizes the defaults, but is no reason to refuse anything

  // From the affinity mask, the physical memory, and the limits of the process and its control groups.
  static Machine probe();
};

struct Resources {
  uint32_t reactors = 1;
  uint64_t arena_bytes = 0;  // all reactors together, a multiple of 2 MiB
  uint64_t engine_cache_bytes = 0;
  uint64_t engine_map_bytes = 0;
  uint64_t store_cache_bytes = 0;
  uint64_t file_cache_bytes = 0;
  uint64_t index_bytes = 0;        // left free for the chunk indexes and allocation bitmaps of full devices
  uint64_t index_limit_bytes = 0;  // beyond it, the node refuses new chunks
  uint64_t needed_bytes = 0;       // for the arena, the caches and a small heap
};

// `shards` of the device, or 0 while they aren't known; no reactor goes without one. Errors: invalid_argument when
// explicit settings contradict each other or the device, or can't fit the machine.
Result<Resources> resolve_resources(const NodeSettings& settings, const Machine& machine, uint32_t shards = 0,
                                    uint64_t capacity_bytes = 0);

void warn_of_memory_high(const Resources& resources, const Machine& machine);

// Of each reactor's memory: for internal work, whatever others take, and as much for requests, whatever clients take.
inline size_t reserve_of(size_t memory_bytes) { return std::max(memory_bytes / 8, size_t{8} << 20); }

// store.cache, which is needed before the devices are known.
uint64_t resolve_store_cache(const NodeSettings& settings, const Machine& machine);

// device.shards for a new device. Small devices get few: data is spread over shards by chance, so the first shard is
// full long before the last when each holds only a few chunks.
uint32_t resolve_shards(const NodeSettings& settings, const Machine& machine, uint64_t device_bytes,
                        bool rotational = false);

// device.size for a new file on a file system with this much free space. no_space, with the cure, when even the
// smallest default doesn't fit.
Result<uint64_t> resolve_device_size(const NodeSettings& settings, uint64_t free_bytes);

}  // namespace cairn::node
