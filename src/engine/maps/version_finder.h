// VersionFinder: answers Shard::versions(). A search looks the chunk up in each version of its family, except where a
// VersionTable covers them. Lookups that miss pay for extending that table, so a single search builds little of it,
// and a copy of a group soon has all. docs/design/engine.md has the reasons.
#pragma once

#include <cstdint>
#include <list>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "engine/maps/chunk_map.h"
#include "engine/maps/version_table.h"
#include "engine/shard.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::engine {

class VersionFinder {
 public:
  // An entry takes 8 to 16 bytes.
  static constexpr size_t kMaxEntries = size_t{2} << 20;

  // Loop and chunks outlive the finder, which outlives its searches.
  VersionFinder(Loop& loop, ChunkMap& chunks, size_t max_entries = kMaxEntries);
  VersionFinder(const VersionFinder&) = delete;
  VersionFinder& operator=(const VersionFinder&) = delete;
  ~VersionFinder();

  Task<std::vector<ChunkId>> find(VersionQuery query);

  size_t entries() const { return entries_; }
  uint64_t lookups() const { return lookups_; }

 private:
  struct Search {
    ChunkId chunk;
    std::set<uint32_t> created{};  // versions of the chunk, while the search has yielded
  };
  struct Family {
    VersionTable table;
    bool is_used = true;  // since the last expiry
  };

  std::optional<uint32_t> next_candidate(VersionedId id, uint32_t after);
  bool matches(const VersionQuery& query, uint32_t version);
  void extend_table(VersionedId id, uint32_t missed_version);
  void on_create(ChunkId chunk);
  void expire();

  Loop& loop_;
  ChunkMap& chunks_;
  const size_t max_entries_;
  std::map<uint64_t, Family> families_;
  size_t entries_ = 0;  // Invariant: the sum of all tables, and at most max_entries_
  uint64_t lookups_ = 0;
  std::list<Search> searches_;
  Timer expiry_{[](void* self) { static_cast<VersionFinder*>(self)->expire(); }, this};
};

}  // namespace cairn::engine
