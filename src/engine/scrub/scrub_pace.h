// ScrubPace: limits the scrub's share of a device's time.
//
//                   scheduled   requested                        counted for
//   fast device     a tenth     all                              the shard
//   slow disk       a tenth     half, or all without clients     the whole disk (ScrubTurns)
//
// On a fast device each step also waits for its turn as background work. A slow disk's queue lets clients go first.
#pragma once

#include <cstdint>

#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class ScrubPace {
 public:
  explicit ScrubPace(const ShardState& state) : state_(state) {}

  // Around each step of the scrub.
  Task<void> begin_step(bool requested, CancelToken token);
  void end_step(uint32_t reads);
  // Leaves the disk to the other shards. Call it before waiting for anything else, and at the end.
  void end_turn();

 private:
  Task<void> yield_to_clients(CancelToken token);

  const ShardState& state_;
  ScrubTurns* turns_ = nullptr;  // while the shard is in their line
  bool requested_ = false;
  Time step_began_;
  Duration spent_;  // since the last rest
};

}  // namespace cairn::engine
