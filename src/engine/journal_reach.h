// Compares a device's journals with a position that was recorded elsewhere, without opening its shards.
#pragma once

#include <cstdint>

#include "engine/device.h"

namespace cairn::engine {

// Whether the journals are intact and end before `position`, a sum of Shard::journal_position() over the shards. It
// writes nothing, and reads only superblocks after a clean stop. Errors: those of reading a superblock or a journal.
Task<Result<bool>> journals_end_before(DeviceContext context, DeviceInfo info, uint64_t position);

}  // namespace cairn::engine
