// The headers of a pax archive (POSIX.1-2001), with GNU tar's records for extended attributes, ACLs and sparse files.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "backup/files/walk.h"

namespace cairn::backup::files {

inline constexpr size_t kTarBlockBytes = 512;
constexpr size_t tar_padding(uint64_t bytes) { return (kTarBlockBytes - bytes % kTarBlockBytes) % kTarBlockBytes; }

// A part of a file that is no hole. Only the last one may end within a block of the archive.
struct TarExtent {
  uint64_t offset = 0;
  uint64_t length = 0;
};

// All that precedes the bytes of the extents. With `linked_path`, the member is a hard link to that earlier one.
std::string tar_header(const WalkStep& step, const std::vector<TarExtent>& extents,
                       const std::string& linked_path = {});

}  // namespace cairn::backup::files
