// Backups of file systems. The tree is keyed by inode number, so a rename uploads no data and hard links stay links.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "backup/driver.h"
#include "backup/environment.h"
#include "backup/output.h"

namespace cairn::file {
class FileClient;
}

namespace cairn::backup {

std::unique_ptr<Driver> make_file_driver(const Environment& environment, file::FileClient& files);

struct ListedFile {
  std::string name{};
  std::string type{};  // "file", "directory", "symlink" or "special"
  uint64_t size_bytes = 0;
  uint32_t mode = 0;
  uint32_t uid = 0;
  uint32_t gid = 0;
  int64_t modified_unix_ns = 0;
};

// These need no cluster. Errors: not_found, for a path.
// The names greater than `after`, in order. Fewer than `limit`: there are no more.
Task<Result<std::vector<ListedFile>>> list_directory(OpenBackup* backup, std::string path, std::string after,
                                                     size_t limit);
// A pax archive of `paths`; empty: of everything.
Task<Result<void>> extract_tar(OpenBackup* backup, std::vector<std::string> paths, Output* output, Progress* progress);
// The affected files, for a message: by path, as far as the tree is readable.
Task<std::string> describe_file_keys(OpenBackup* backup, KeyRange keys);

}  // namespace cairn::backup
