// Verifies one segment of a file and its redundancy, and reconstructs the pages that are corrupt or unreadable.
#pragma once

#include <bitset>
#include <cstdint>
#include <string>
#include <vector>

#include "base/status.h"
#include "kv/file_table.h"
#include "kv/raw_device.h"

namespace cairn::kv {

struct CheckedSegment {
  struct Repair {
    uint64_t device_offset = 0;
    std::string page;
  };

  PageBuffer data;                    // lost pages are as they were read, or zero
  std::bitset<kSegmentPages> lost{};  // can't be reconstructed, or can't be verified
  std::vector<Repair> repairs{};      // of data and of redundancy
};

// Writes nothing. Without redundancy it finds only unreadable pages. Errors: io_error (no page at all is readable).
Result<CheckedSegment> check_segment(RawDevice& device, const FileEntry& file, uint64_t segment);

}  // namespace cairn::kv
