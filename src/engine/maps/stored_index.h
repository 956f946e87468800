// StoredIndex: what a start needs to know about the chunk maps in the metadata store, so that it need not read them.
// That is the chunk index, the number of references to each unit, and each group's extra references: those to a unit
// beyond its first. docs/design/engine.md has the design.
//
// Invariants:
// - In memory, the tables describe exactly the stored maps and the leaks. So all maps are written through write().
// - If the stored chunk count says that there is an index, the stored tables do so too, after every single write.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "base/status.h"
#include "engine/maps/chunk_index.h"
#include "engine/maps/chunk_map.h"
#include "engine/shard/splits.h"
#include "engine/space/unit_counts.h"
#include "kv/ordered_store.h"
#include "reactor/task.h"

namespace cairn::engine {

// How a write changes one chunk's stored map.
struct MapUpdate {
  ChunkId id{};
  std::optional<IndexEntry> entry{};  // empty if the chunk is deleted
  std::vector<Unit> added{};
  std::vector<Unit> removed{};
  UnitDigest leaked{};  // the references of a corrupt map, which stay counted because their units are unknown

  // For a chunk that the store did not have.
  static MapUpdate of(ChunkId id, const Chunk& chunk, bool has_delta);
  // Changes no reference. The caller supplies the entry's digest.
  static MapUpdate without_units(ChunkId id, const Chunk& chunk, bool has_delta);
};

class StoredIndex {
 public:
  StoredIndex(kv::OrderedStore& store, ChunkIndex& chunks, const Splits& splits, uint32_t unit_count)
      : store_(store), chunks_(chunks), splits_(splits), references_(unit_count) {}

  const UnitCounts& references() const { return references_; }
  // May be an estimate, and even negative, after a split.
  int64_t extra_references(GroupId group) const;
  uint64_t memory_bytes() const { return chunks_.memory_bytes() + references_.memory_bytes(); }

  // Reads the tables, and verifies them against each other. `checkpoint` is the store's. Returns false if the store has
  // none. Unless it returns true, they are empty. Errors: corrupt, unsupported, the store's.
  Task<Result<bool>> load(uint64_t checkpoint);
  // Without stored tables, this builds them from the maps.
  void add_loaded(std::span<MapUpdate> maps);

  // One atomic write of `records`, of what `updates` change in the tables, and of the chunk count. `checkpoint`: the
  // one that these records complete. Success consumes `updates`; after an error nothing has changed. Errors: the
  // store's.
  Result<void> write(std::vector<kv::Mutation>& records, std::span<MapUpdate> updates = {},
                     std::optional<uint64_t> checkpoint = {});
  // The same for the records of a split, which gives `extra` of the parent's extra references to the child.
  Result<void> write_split(std::vector<kv::Mutation>& records, GroupId parent, GroupId child, int64_t extra);

  // Conversion gives a store its tables, a part at a time, while maps go on changing.
  void start_conversion() { is_conversion_started_ = true; }
  bool can_convert() const {
    return is_conversion_started_ && (phase_ == Phase::absent || phase_ == Phase::converting) && !store_.nearly_full();
  }
  // Adds about `bytes` of the tables to the next write().
  Task<Result<void>> convert(size_t bytes);

  // A map contradicts its entry. Makes the next start read all maps.
  Task<void> invalidate();

 private:
  enum class Phase : uint8_t { absent, converting, complete, invalid };

  bool is_maintained() const { return phase_ == Phase::converting || phase_ == Phase::complete; }
  Task<Result<void>> load_tables(uint64_t map_records);
  Result<void> load_record(const kv::KeyValue& record, UnitDigest& of_chunks, UnitDigest& of_units);
  Task<Result<void>> begin_conversion();
  void apply_and_invert(MapUpdate& update);
  void count_references(std::span<const Unit> units, GroupId group, bool adds);
  void add_extra_references(GroupId group, int64_t count);
  void seal_pages();
  std::optional<std::string> value_of(std::string_view key);

  kv::OrderedStore& store_;
  ChunkIndex& chunks_;
  const Splits& splits_;
  UnitCounts references_;
  UnitDigest leaked_;                            // those of references_ that no map has
  std::map<GroupId, int64_t> extra_references_;  // without zeroes
  Phase phase_ = Phase::absent;
  bool is_conversion_started_ = false;
  uint64_t checkpoint_ = 0;               // that the stored count names
  std::set<std::string> unsaved_;         // keys that the next write includes
  std::vector<std::string> unconverted_;  // keys that the conversion has yet to write or delete
};

}  // namespace cairn::engine
