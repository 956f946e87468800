// MapImage: the chunk map as it was at one moment, written to the store piece by piece while the map goes on changing.
//
// Only chunks that changed since the image before are in it. One that is about to change again is encoded first
// (preserve), the others when their turn comes: copy on write, so nothing stands still for a checkpoint.
//
// A checkpoint may be cut off in the middle. The replay then passes by entries that a chunk's record has already, and a
// clone must not be made again of a source that has changed since. So a source is written together with what was cloned
// from it: a store that has a newer source has the clone, too.
//
// A chunk of which few slots have changed gets a delta beside its record. The delta has all changes since the record,
// so a map is never more than two values, and either write is atomic.
//
// Parts follow the order of the ids, also for chunks that were encoded early, so each index page is rewritten once.
#pragma once

#include <tsl/robin_map.h>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "engine/maps/chunk_map.h"
#include "engine/maps/stored_index.h"
#include "kv/ordered_store.h"

namespace cairn::engine {

class MapImage {
 public:
  explicit MapImage(ChunkMap& chunks) : chunks_(chunks) {}

  // Before each change of a chunk, its creation and removal included. Its slots are loaded.
  void before_change(ChunkId id, SlotMask slots = kAllSlots);
  // The same for a change after which the chunk references the same units. It reads none of the other slots.
  void before_overwrite(ChunkId id, Chunk& chunk, SlotMask slots);
  // Two steps that prefetch what before_overwrite() reads. The second reads what the first has fetched.
  void prefetch_change(const Chunk& chunk) const;
  void prefetch_encoding(const Chunk& chunk) const;
  // Before `clone` takes over anything from `source`; before_change(clone) follows.
  void before_clone(ChunkId source, ChunkId clone);
  // The store doesn't have the chunk yet as it is.
  bool holds(ChunkId id) const;
  bool holds(ChunkId id, const Chunk& chunk) const { return is_unsaved(chunk.change) || remapped_.contains(id); }
  size_t held() const { return changed_.size() + image_.size() - changed_again_; }
  bool has_changes() const { return !changed_.empty(); }
  size_t changes() const { return changed_.size(); }

  // `has_planted_bug`, for the simulator to find: a delta forgets the one before it.
  void allow_deltas(bool has_planted_bug = false) {
    writes_deltas_ = true;
    has_planted_bug_ = has_planted_bug;
  }

  // What one write to the store carries.
  struct Part {
    std::vector<kv::Mutation> records;
    std::vector<MapUpdate> updates;
    struct Saved {
      ChunkId id;
      std::vector<Unit> units;
    };
    std::vector<Saved> remapped;
    size_t bytes = 0;  // with an estimate for the index

    bool empty() const { return records.empty(); }
  };

  // What the map is now becomes the image.
  void begin();
  bool active() const { return active_; }
  // The next part, `bytes` of it and little more unless a source has many clones; empty when that was all.
  Part next(size_t bytes);
  // The store has taken it.
  void stored(Part part);
  void end();
  // Not everything reached the store: its chunks count as changed again.
  void abort();

 private:
  using Clones = std::map<ChunkId, std::vector<ChunkId>>;  // by source

  struct Encoded {
    MapUpdate update;  // `added` has all units of a remapped chunk
    std::optional<std::string> value{};
  };
  // What has happened to a chunk in one generation, which is the time from one begin() to the next.
  struct Change {
    ChunkId id;
    SlotMask slots = 0;
    Chunk* overwritten = nullptr;  // Null if the chunk is remapped. Valid until the change is encoded.
    std::unique_ptr<Encoded> preserved{};
    bool is_taken = false;  // by next()

    bool is_encoded() const { return is_taken || preserved != nullptr; }
  };
  struct Position {
    ChunkId id;
    uint32_t in_image = 0;
  };
  // A chunk whose units may differ from those of its stored map.
  struct Remapped {
    ChangeMark change;  // of the last before_change(), since the chunk may not exist
    std::vector<Unit> stored_units;
  };

  bool is_unsaved(ChangeMark mark) const { return mark.generation + (active_ ? 1 : 0) >= generation_; }
  ChangeMark record_change(ChunkId id, Chunk* chunk, SlotMask slots);
  Encoded encode(const Change& change);
  void take(Change& change, Part& out);
  void take_with_clones(Change& source, Part& out);
  static void prefetch_slots(const Change& change);
  void prefetch_ahead() const;
  void drop_image();

  ChunkMap& chunks_;
  uint32_t generation_ = 1;
  std::vector<Change> changed_;  // this generation
  Clones clones_;                // this generation
  bool active_ = false;
  std::vector<Change> image_;  // the previous generation, while active
  Clones image_clones_;
  std::vector<Position> order_;  // by id
  size_t next_ = 0;              // in order_
  size_t changed_again_ = 0;     // chunks in both generations
  // Invariant: it has exactly the chunks that are remapped in changed_ or image_.
  tsl::robin_map<ChunkId, Remapped, ChunkHash> remapped_;
  bool writes_deltas_ = false;
  bool has_planted_bug_ = false;
};

}  // namespace cairn::engine
