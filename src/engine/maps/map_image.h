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
#pragma once

#include <tsl/robin_map.h>

#include <deque>
#include <map>
#include <set>
#include <vector>

#include "engine/maps/chunk_map.h"
#include "engine/maps/stored_index.h"
#include "kv/ordered_store.h"

namespace cairn::engine {

class MapImage {
 public:
  explicit MapImage(ChunkMap& chunks) : chunks_(chunks) {}

  // Before each change of a chunk, its creation and removal included. Its slots are loaded.
  void before_change(ChunkId chunk, SlotMask slots = kAllSlots);
  // Before `clone` takes over anything from `source`; before_change(clone) follows.
  void before_clone(ChunkId source, ChunkId clone);
  // The store doesn't have the chunk yet as it is.
  bool holds(ChunkId chunk) const { return stored_units_.contains(chunk); }
  size_t held() const { return stored_units_.size(); }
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
      SlotMask delta_slots = 0;
    };
    std::vector<Saved> chunks;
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

  using SlotMasks = tsl::robin_map<ChunkId, SlotMask, ChunkHash>;

  void encode(ChunkId chunk, SlotMask changed, Part& out) const;
  void take(ChunkId chunk, Part& out);

  ChunkMap& chunks_;
  SlotMasks changed_;  // since begin()
  Clones clones_;      // since begin()
  bool active_ = false;
  std::map<ChunkId, SlotMask> waiting_;  // of the image, not encoded yet
  // Encoded early; what must be written together.
  std::deque<Part> preserved_;
  std::set<ChunkId> done_;  // handed out
  Clones image_clones_;
  // The units that each chunk's map in the store references.
  // Invariant: it has exactly the chunks in changed_, waiting_ and done_.
  tsl::robin_map<ChunkId, std::vector<Unit>, ChunkHash> stored_units_;
  bool writes_deltas_ = false;
  bool has_planted_bug_ = false;
};

}  // namespace cairn::engine
