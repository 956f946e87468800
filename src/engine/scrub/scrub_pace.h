// ScrubPace: limits the scrub's share of a device's time.
//
//                   scheduled   requested                        counted for
//   fast device     a tenth     half                             the shard; a quarter of that while reads are slowed
//   slow disk       a tenth     half, or all without clients     the whole disk (ScrubTurns)
//
// On a fast device each step also waits for a moment without client I/O, though not for ever. A slow disk's queue lets
// clients go first.
#pragma once

#include <cstdint>
#include <functional>
#include <utility>

#include "engine/shard/shard_state.h"
#include "reactor/cancel.h"
#include "reactor/task.h"

namespace cairn::engine {

class ScrubPace {
 public:
  ScrubPace(const ShardState& state, std::function<bool()> has_client_io)
      : state_(state), has_client_io_(std::move(has_client_io)) {}

  // Around each step of the scrub.
  Task<void> begin_step(bool requested, CancelToken token);
  void end_step(uint32_t reads);
  // Leaves the disk to the other shards. Call it before waiting for anything else, and at the end.
  void end_turn();

 private:
  Task<void> yield_to_clients(CancelToken token);

  const ShardState& state_;
  std::function<bool()> has_client_io_;
  ScrubTurns* turns_ = nullptr;  // while the shard is in their line
  bool requested_ = false;
  Time step_began_;
  Duration spent_;  // since the last rest
};

}  // namespace cairn::engine
