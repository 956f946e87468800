// SalvagePlan: the files that lack chunks, and the versions of those chunks that have survived. Making one changes
// nothing. docs/design/recovery.md has the design.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "file/catalog.h"
#include "file/lost_files.h"
#include "file/salvage/survivors.h"

namespace cairn::file {

// The directories of the destination.
inline constexpr const char* kLikelyDirectory = "likely";
inline constexpr const char* kDoubtfulDirectory = "doubtful";
inline constexpr const char* kVersionsDirectory = "versions";

struct DamagedFile {
  struct Gap {
    Id128 chunk{};
    uint32_t length = 0;
    Survivors survivors{};
  };

  Node node{};
  std::string path{};
  Attributes attributes{};
  std::map<uint64_t, Gap> gaps{};  // the missing chunks, by offset
  // These are zeroes in the copy. Copying adds what it finds corrupt or too short.
  uint64_t lost_bytes = 0;

  bool has_survivors() const;
  bool is_doubtful() const;
  // In the destination.
  std::string copy_path() const;
};

struct SalvagePlan {
  // Errors: the client's, also if a damaged file has a chunk in an unavailable group; corrupt; the token's reason.
  static Task<Result<SalvagePlan>> make(FileClient& files, FileSystem source, LostFiles::Window window,
                                        CancelToken cancel);
  // An estimate of what the destination will hold.
  uint64_t bytes() const;

  Id128 source{};
  std::vector<DamagedFile> files{};
  uint64_t remaining = 0;  // damaged files beyond the window
};

}  // namespace cairn::file
