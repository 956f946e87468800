// Repacker: copies the live blocks and nodes of sparse packs into the backup that is being written. Earlier backups are
// never edited, so a sparse pack is pruned with the last of them.
//
// No index leads from a pack to its keys. Each backup searches a further part of the tree, in proportion to its upload.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <vector>

#include "backup/repository/records.h"
#include "backup/tree/editor.h"

namespace cairn::backup::repo {

class Repacker {
 public:
  Repacker(PackReader& reader, PackWriter& writer, Editor& editor)
      : reader_(reader), writer_(writer), editor_(editor) {}

  // The editor is at the beginning of `trees.content`. Returns the key at which the next backup continues.
  Task<Result<std::string>> run(const Trees& trees, std::string from_key, uint64_t uploaded_bytes);

 private:
  bool is_sparse(const Item& item) const { return item.block && sparse_.contains(item.block->pack); }
  Task<Result<void>> rewrite_batch();

  PackReader& reader_;
  PackWriter& writer_;
  Editor& editor_;
  std::set<Id128> sparse_;
  std::vector<Item> batch_;
};

}  // namespace cairn::backup::repo
