// Checking and growing the ext4 or XFS of an NVMe volume.
#pragma once

#include <string>

#include "base/status.h"
#include "csi/node/mount_table.h"
#include "csi/node/stall_detector.h"

namespace cairn::csi {

// Before any mount or repair. Errors: unavailable, if the replay fails; condition_failed, if it must be done by hand.
Result<void> recover_journal(const std::string& device, const std::string& type);
// Before it is mounted. Makes only the repairs that are safe unattended. Errors: condition_failed, if errors remain.
Result<void> repair_file_system(const std::string& device, const std::string& type);
// To the size of the disk, unless it has that. It must be mounted writable at `path`.
// Errors: corrupt, if the attempt has damaged it.
Result<void> grow_file_system(const std::string& device, const std::string& type, const std::string& path);
// The error is the volume's condition. `mount` must be a writable one, if there is any.
Result<void> check_file_system_health(const std::string& device, const Mount& mount, StallDetector& log_stalls,
                                      Time now);

}  // namespace cairn::csi
