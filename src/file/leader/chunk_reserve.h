// ChunkReserve: ids for new chunks that are already stored as copies in progress, so that a gateway may write one
// without waiting for a commit. The worker deletes the unused ones when they are due, as it does abandoned copies.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>

#include "base/assert.h"
#include "base/id.h"

namespace cairn::file {

struct ReservedChunk {
  Id128 id{};
  int64_t due = 0;  // see ChunkPlan
};

class ChunkReserve {
 public:
  static constexpr size_t kMaxChunks = 64;

  size_t size() const { return entries_.size(); }
  // `batch` stores its record.
  void add(const ReservedChunk& chunk, uint64_t batch) {
    ASSERT(entries_.size() < kMaxChunks);
    entries_.push_back({chunk, batch});
  }
  void note_committed(uint64_t batch) { committed_ = batch; }

  // The oldest chunk, if its record is committed. Forgets those that are due before `needed_until`.
  std::optional<ReservedChunk> peek(int64_t needed_until) {
    while (!entries_.empty() && entries_.front().chunk.due < needed_until) entries_.pop_front();
    if (entries_.empty() || entries_.front().batch > committed_) return std::nullopt;
    return entries_.front().chunk;
  }
  void pop() {
    ASSERT(!entries_.empty());
    entries_.pop_front();
  }

 private:
  struct Entry {
    ReservedChunk chunk;
    uint64_t batch = 0;
  };

  std::deque<Entry> entries_;
  uint64_t committed_ = 0;
};

}  // namespace cairn::file
