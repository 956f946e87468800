// VersionTable: for one family, the versions that have each chunk number. The chunk index is sorted by version first,
// so it can tell that only with a lookup for each version. The table is filled from it in steps.
//
// Invariant: each existing chunk up to cursor_ has an entry, or is of a large version. Deleted chunks may keep theirs.
#pragma once

#include <bit>
#include <cstdint>
#include <map>
#include <set>
#include <vector>

#include "base/endian.h"
#include "engine/maps/chunk_map.h"

namespace cairn::engine {

// The fields of an id that has a version (placement_hash.h).
struct VersionedId {
  Be64 family;  // includes the tag
  Be32 version;
  Be32 number;

  static VersionedId of(ChunkId id) { return std::bit_cast<VersionedId>(id); }
  ChunkId in(uint32_t other) const { return std::bit_cast<ChunkId>(VersionedId{family, other, number}); }
  ChunkId last_in(uint32_t other) const { return std::bit_cast<ChunkId>(VersionedId{family, other, UINT32_MAX}); }
};

class VersionTable {
 public:
  explicit VersionTable(VersionedId member) : cursor_(member.last_in(0)) {}

  size_t size() const { return size_; }
  // The table is complete for the versions up to this one.
  uint32_t covered() const;
  // Returns the first version above `after` that may have the number, or else covered(), which must be above `after`.
  uint32_t next_candidate(uint32_t number, uint32_t after) const;

  // Adds up to `count` more chunks.
  void extend(const ChunkMap& chunks, size_t count);
  // Must be called for each new chunk of the family.
  void on_create(ChunkId chunk);

 private:
  void insert(VersionedId id);

  ChunkId cursor_;
  size_t run_ = 0;  // the chunks of the cursor's version so far
  // They are candidates for every number, so that the bulk of a family takes no entries.
  std::set<uint32_t> large_versions_;
  // Sorted blocks of (number, version), keyed by their lower bounds. A std::set would take four times the memory.
  std::map<uint64_t, std::vector<uint64_t>> blocks_{{0, {}}};
  size_t size_ = 0;
};

}  // namespace cairn::engine
