// How fragmented a chunk is, and what reads and writes tell the Defragmenter.
#pragma once

#include <array>
#include <cstdint>
#include <set>

#include "engine/journal/journal_format.h"
#include "engine/maps/chunk_map.h"
#include "engine/placement_hash.h"
#include "reactor/loop.h"
#include "reactor/sync.h"

namespace cairn::engine {

// Whether the chunk belongs to a volume or a file. Only those are overwritten and cloned.
inline bool is_versioned(ChunkId id) { return id.bytes[0] >= kFirstVersionedTag; }

// How many seeks it takes to read these slots in the order of their addresses.
uint32_t seeks_in_disk_order(const Chunk& chunk, SlotMask slots = kAllSlots);
// About how many it takes to read the chunk from its beginning to its end.
uint32_t seeks_in_chunk_order(const Chunk& chunk);

class FragmentedChunks {
 public:
  // See ShardOptions::max_chunk_seeks. Copies of shared units can be saved up to `max_copy_budget`.
  FragmentedChunks(Loop& loop, uint32_t max_seeks, uint64_t max_copy_budget)
      : max_seeks_(max_seeks), max_redirected_(max_copy_budget * kRedirectsPerCopy), added_(loop) {}

  // A write takes the chunk to one more region.
  void on_spreading(ChunkId id, const Chunk& chunk) { add_above(id, chunk, max_seeks_); }
  // A chunk that is only read gets no worse, so twice as many seeks are tolerated.
  void on_sequential_read(ChunkId id, const Chunk& chunk) { add_above(id, chunk, 2 * max_seeks_); }
  void on_apply(const Record& record) {
    if (record.chunk == watched_) note_changed_pages(record);
    // A snapshot keeps the source, and the volume continues in the clone.
    if (record.kind == EntryKind::chunk_clone && queue_.erase(record.source) > 0) add(record.chunk);
  }
  // A write has taken a new unit because a clone keeps the old one.
  void on_redirect() { redirected_ += redirected_ < max_redirected_ ? 1 : 0; }

  // Adds the chunk if it is of the same volume and layer as the last one.
  void add_neighbor(ChunkId id);
  // Waits for a chunk, and records its changes from then on. Errors: the token's.
  Task<Result<ChunkId>> watch_next(CancelToken token);
  uint16_t changed_pages(uint32_t slot) const { return changed_pages_[slot]; }
  void end_watch() { watched_ = {}; }

  // How many shared units may be copied. The copies add at most a quarter to the space that snapshots cost anyway.
  uint64_t copy_budget() const { return redirected_ / kRedirectsPerCopy; }
  bool try_spend_copy();

 private:
  static constexpr uint64_t kRedirectsPerCopy = 4;

  void add(ChunkId id);
  void add_above(ChunkId id, const Chunk& chunk, uint32_t seeks);
  void note_changed_pages(const Record& record);

  const uint32_t max_seeks_;
  const uint64_t max_redirected_;
  uint64_t redirected_ = 0;
  std::set<ChunkId> queue_;
  Event added_;
  ChunkId last_{};
  ChunkId watched_{};
  // Checksums can't replace this: pages that contain their own CRC all have the same one.
  std::array<uint16_t, kUnitsPerChunk> changed_pages_{};
};

}  // namespace cairn::engine
