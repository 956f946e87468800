// DirectoryWalk: visits chosen paths of a backup and their parents, depth first. Its memory grows only with the depth.
// The order depends only on the backup and the paths, because a restore's checkpoint counts steps.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "backup/files/lookup.h"

namespace cairn::backup::files {

struct WalkStep {
  static constexpr uint64_t kSmallFileBytes = uint64_t{1} << 20;

  std::string path{};  // relative, or only the name; empty for the root
  uint64_t number = 0;
  SavedInode inode{};
  bool leaves = false;  // the second visit of a directory, after its entries
  std::map<std::string, std::string> xattrs{};
  std::vector<Entry> blocks{};  // of a file that is not large

  std::string name() const { return path.substr(path.rfind('/') + 1); }
  bool is_large() const { return inode.is_regular() && inode.size > kSmallFileBytes; }
};

class DirectoryWalk {
 public:
  // Directories can be nested without limit, so whole paths can cost time in the square of the depth.
  enum class Paths : uint8_t { names_only, whole };
  explicit DirectoryWalk(TreeReader& tree, Paths paths = Paths::names_only) : tree_(tree), paths_(paths) {}

  // Once, first. No paths: all. The first `skipped` steps come without content. Errors: not_found, invalid_argument.
  Task<Result<void>> start(std::vector<std::string> paths, uint64_t skipped = 0);
  // Empty: the end. The blocks of all these steps are fetched together.
  Task<Result<std::vector<WalkStep>>> next();

 private:
  struct Level {
    WalkStep directory{};                                                // with only its name
    std::optional<EntryStream> entries{};                                // none: it is only a parent of chosen paths
    std::multimap<uint64_t, std::pair<std::string, uint64_t>> window{};  // the next names and inodes, by rank
  };

  static Task<Result<void>> fill_window(Level& level);
  Task<Result<WalkStep>> advance();
  Task<Result<WalkStep>> visit(std::string name, uint64_t number);
  // Returns the number of bytes that the step will hold.
  Task<Result<size_t>> load_content(WalkStep& step);

  TreeReader& tree_;
  const Paths paths_;
  std::string prefix_;  // with whole paths, that of the innermost directory and a slash
  std::set<uint64_t> chosen_;
  std::map<uint64_t, std::map<std::string, uint64_t>> parents_;  // their unvisited entries that lead to chosen paths
  std::deque<Level> stack_;
  uint64_t skipped_ = 0;
  uint64_t steps_ = 0;
};

}  // namespace cairn::backup::files
