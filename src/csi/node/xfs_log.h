// XFS retries a failed write of metadata for ever, as in a full pool. Its log then fills up, and all changes wait.
#pragma once

#include <cstdint>
#include <string_view>

#include "csi/node/stall_detector.h"

namespace cairn::csi {

// For a StallDetector: a nearly full log waits for its tail to move. `head` and `tail` are "CYCLE:SECTOR", as in sysfs.
DiskActivity xfs_log_activity(std::string_view head, std::string_view tail, uint64_t log_bytes);

}  // namespace cairn::csi
