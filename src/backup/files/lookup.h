// Finds files in a backup.
#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "backup/files/format.h"
#include "backup/repository/repository.h"

namespace cairn::backup::files {

// A TreeCursor that returns one entry at a time.
class EntryStream {
 public:
  EntryStream(TreeReader& tree, TreeReader::Scan scan) : cursor_(tree.scan(std::move(scan))) {}
  // Null: the end. Valid until the next call.
  Task<Result<Entry*>> next();

 private:
  std::unique_ptr<TreeCursor> cursor_;
  std::vector<Entry> page_;
  size_t used_ = 0;
};

// The names from the root down.
using PathNames = std::vector<std::string>;

// Errors: invalid_argument.
Result<void> require_file_system(const BackupInfo& info);
Result<PathNames> split_path(std::string_view path);

Task<Result<SavedInode>> load_inode(TreeReader& tree, uint64_t number);
// The inode of each name. Follows no symbolic links. Errors: not_found.
Task<Result<std::vector<uint64_t>>> resolve_path(TreeReader& tree, PathNames names);

}  // namespace cairn::backup::files
