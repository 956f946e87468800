// Defragmenter: rewrites fragmented chunks to adjacent units, one at a time, while clients keep using them.
//
//   read ─▶ write to fresh units ─▶ flush ─▶ read back ─▶ remap the pages that have not changed meanwhile
//
// No journal entry records this, so a crash before the next checkpoint brings the old map back. Until that checkpoint
// the old units are neither reused nor written in place, not even by a clone that is left as their only owner.
#pragma once

#include <cstdint>
#include <vector>

#include "engine/journal/journal.h"
#include "engine/reads/reader.h"
#include "engine/scrub/mender.h"
#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class Defragmenter {
 public:
  Defragmenter(ShardState& state, Journal& journal, Reader& reader, Mender::Listener& listener)
      : state_(state), journal_(journal), reader_(reader), listener_(listener) {}

  // Runs until the token is cancelled. A failed write or flush fences the journal.
  Task<void> run(CancelToken token);
  // Must be called when a checkpoint takes its image of the maps.
  void on_checkpoint_begin() { checkpoint_began_at_ = journal_.next(); }
  // No map is changed after this.
  void stop() { stopping_ = true; }

 private:
  struct Copy {
    uint32_t slot = 0;
    UnitSlot fresh;
  };
  using Copies = std::vector<Copy>;

  bool is_active() const { return !stopping_ && !journal_.fenced() && !state_.damage; }
  bool has_room() const;
  // Returns whether the chunk was rewritten.
  Task<bool> rewrite(ChunkId id, CancelToken token);
  // Waits for a fragmented chunk and rewrites it. Returns the pause that is due.
  Task<Duration> rewrite_next(CancelToken token);
  // None, unless moving them saves half of the seeks.
  SlotMask slots_to_move(ChunkId id) const;
  // The slots whose copies take additional space, because clones keep their units.
  SlotMask shared_slots(const Chunk& chunk) const;
  Copies allocate(const Chunk& chunk, SlotMask slots);
  Task<bool> write_copies(const Copies* copies, mem::BufChain data);
  Task<bool> verify(const Copies* copies, CancelToken token);
  // Returns whether the map refers to the copy.
  bool remap(ChunkId id, const Copy& copy, Lsn by);

  ShardState& state_;
  Journal& journal_;
  Reader& reader_;
  Mender::Listener& listener_;
  Lsn checkpoint_began_at_{};
  bool stopping_ = false;
};

}  // namespace cairn::engine
