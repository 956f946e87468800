// The state and the expansion of an XFS file system that is mounted at `path`.
#pragma once

#include <cstdint>
#include <string>

#include "base/status.h"

namespace cairn::csi {

struct XfsState {
  uint64_t bytes = 0;
  uint64_t log_bytes = 0;
  bool has_errors = false;
};

Result<XfsState> read_xfs_state(const std::string& path);
// Reads only the backup superblock that an expansion writes last.
Result<bool> is_xfs_expansion_unfinished(const std::string& device, const std::string& path);
// Also finishes an interrupted expansion. `is_smaller`: than its disk.
Result<void> grow_xfs(const std::string& device, const std::string& path, bool is_smaller);
// For the driver's start: the kubelet may never repeat such an expansion. It can wait for a volume that is down.
void thaw_interrupted_xfs_expansions();

}  // namespace cairn::csi
