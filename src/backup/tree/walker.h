// Walker: a position in a tree that only moves forward. It is at an entry or at a whole subtree, which the caller skips
// or enters. Scans, comparisons, edits and pruning differ only in that choice.
#pragma once

#include <cstddef>
#include <memory>
#include <string>
#include <vector>

#include "backup/repository/pack_reader.h"
#include "backup/tree/node.h"

namespace cairn::backup::repo {

class Walker {
 public:
  Walker(PackReader& packs, const std::string& root);

  bool done() const { return path_.empty(); }
  // These need !done(). References last until the walker moves.
  const Item& item() const { return path_.back().node->items[path_.back().index]; }
  const std::string& last_key() const { return path_.back().node->last_key(item()); }
  // 0: item() is an entry. 1: it is a leaf.
  size_t level() const { return path_.back().node->level; }
  bool at_last_item() const { return path_.size() == 1 && path_[0].index + 1 == path_[0].node->items.size(); }
  void skip();
  // Does not move after an error.
  Task<Result<void>> enter();

  // Skips what lies wholly before `key`, without reading.
  void skip_before(const std::string& key);
  // Moves to the entry with this key if there is one, else to the first entry or subtree after it.
  Task<Result<void>> seek(const std::string& key);
  Task<Result<std::optional<Item>>> find(const std::string& key);

 private:
  struct Step {
    std::shared_ptr<const Node> node;
    size_t index;  // Invariant: less than the number of items
  };

  PackReader* packs_;
  std::vector<Step> path_;
  size_t read_ahead_ = 0;  // leaves; grows while they are entered, and shrinks while they are skipped
  size_t entered_ = 0;
};

}  // namespace cairn::backup::repo
