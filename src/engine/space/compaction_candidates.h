// CompactionCandidates: the chunks whose maps the Gatherer has to load. Only the versions of one chunk share units, so
// a chunk that gives up a shared unit stands for all its versions. It may contain too many chunks, never too few.
#pragma once

#include <cstdint>
#include <set>

#include "engine/placement_hash.h"
#include "engine/space/fragmentation.h"

namespace cairn::engine {

class CompactionCandidates {
 public:
  bool empty() const { return !has_all_ && hashes_.empty(); }
  bool contains(ChunkId id) const { return has_all_ || hashes_.contains(versionless_hash(id)); }

  void add(ChunkId id) {
    if (!is_versioned(id) || hashes_.size() == kMaxHashes) add_all();
    if (!has_all_) hashes_.insert(versionless_hash(id));
  }
  void add_all() {
    has_all_ = true;
    hashes_.clear();
  }

 private:
  static constexpr size_t kMaxHashes = 32'768;

  bool has_all_ = false;
  std::set<uint32_t> hashes_;
};

}  // namespace cairn::engine
