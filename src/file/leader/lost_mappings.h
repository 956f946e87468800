// Tells a hole from a mapping that its group has lost. One batch changes a mapping and its inode's allocated size, so
// the two differ only if single keys were lost, or have gone back to older values.
#pragma once

#include <functional>
#include <string>

#include "file/types.h"
#include "kv/ordered_store.h"

namespace cairn::file {

// One page of a file system's records from `begin` to `end`. No key has the file system's prefix.
using RecordScan = std::function<Task<Result<kv::ScanResult>>(std::string begin, std::string end)>;

// Whether a live or an earlier record is part of a snapshot. Snapshot 0 is the live file system.
bool snapshot_has(uint32_t snapshot, const kv::KeyValue& record);
// Reads all mappings of the file.
Task<Result<bool>> has_lost_mappings(RecordScan scan, Node file);

}  // namespace cairn::file
