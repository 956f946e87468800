// Restores chosen paths with ordinary file operations, so the destination may be a file system that is in use.
#pragma once

#include <string>
#include <vector>

#include "backup/files/access.h"
#include "backup/files/checkpoint.h"

namespace cairn::backup::files {

struct PathCopy {
  std::vector<std::string> paths{};  // empty: all
  file::Node top{};                  // takes the place of the backup's root; it has no default ACL
  std::string links_name{};          // of a temporary directory in `top`; the backup has no such name
};

// Each step can be repeated, so it continues from any checkpoint.
Task<Result<void>> copy_paths(TreeReader& tree, PathCopy copy, FileAccess& access, RestoreCheckpoint& checkpoint);

}  // namespace cairn::backup::files
