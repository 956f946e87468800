// Editor: merges ascending edits into a tree in one pass. It rewrites the nodes on their paths, and reuses all other
// subtrees without reading them.
//
//   levels_[2]  levels_[1]  levels_[0] | old_
//   ───────────── the new tree ───────▶|──── the rest of the old tree ────▶
//
// Invariant: the keys of a level precede those of all lower levels, and those of `old_`.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "backup/repository/pack_writer.h"
#include "backup/tree/walker.h"

namespace cairn::backup::repo {

// How the new tree differs from the old one.
struct UsageDelta {
  std::map<Id128, int64_t> live_bytes{};  // by pack
  int64_t data_bytes = 0;
};

class Editor {
 public:
  Editor(PackReader& reader, PackWriter& writer, PackKind kind, const std::string& root);

  // Both rewrite nodes even if nothing changes.
  Task<Result<void>> put(Item entry);
  Task<Result<void>> erase(KeyRange range);
  // Returns the new root, and ends the editor.
  Task<Result<std::string>> finish();
  const UsageDelta& delta() const { return delta_; }

 private:
  // Items that have no node yet.
  struct Level {
    std::vector<Item> items{};
    size_t bytes = 0;
  };

  Task<Result<void>> keep_before(const std::string& key);
  Task<Result<void>> keep_item();
  // Drops an entry, or replaces a subtree by its children.
  Task<Result<void>> dissolve_item();
  bool would_leave_small_node(size_t level) const;
  Task<Result<void>> append(size_t level, Item item);
  Task<Result<void>> write_node(size_t level, size_t count);
  void account(const Item& item, size_t level, int64_t sign);

  const Environment& environment_;
  PackWriter& writer_;
  PackKind kind_;
  Walker old_;
  std::vector<Level> levels_;  // Invariant: the last is not empty between calls
  UsageDelta delta_;
};

}  // namespace cairn::backup::repo
