// ChainAligner: turns any sequence of chains into one that object::Writer takes: all but the last a multiple of 4 KiB,
// in 4 KiB-aligned slices. Whole aligned pages pass by reference; bytes are copied (and counted) only behind an odd
// edge, as when a copy begins in the middle of a page.
//
// It keeps no pool memory from others while it, or its caller, waits for more: those bytes move to the heap.
#pragma once

#include <optional>

#include "base/status.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "mem/spill_guard.h"
#include "reactor/cancel.h"
#include "reactor/task.h"
#include "reactor/turn.h"

namespace cairn::s3 {

class ChainAligner {
 public:
  ChainAligner(mem::Pool& pool, Semaphore& turns) : pool_(pool), turns_(turns) {}

  // Call it before reading each piece. The turn ends with push() or finish(), so `turns` bounds the pieces on the heap.
  Task<Result<void>> wait_for_turn(CancelToken cancel);
  // The aligned bytes that `chain` completes; may be empty when they still wait for more.
  Task<Result<mem::BufChain>> push(mem::BufChain chain, CancelToken cancel);
  // What is left at the end.
  Task<Result<mem::BufChain>> finish(CancelToken cancel);

 private:
  Task<Result<mem::BufChain>> align(mem::BufChain chain, CancelToken cancel);

  mem::Pool& pool_;
  Semaphore& turns_;
  std::optional<Turn> turn_;
  mem::BufChain pending_;
  std::optional<mem::SpillGuard> spill_;  // Invariant: it guards `pending_` while that has bytes
};

}  // namespace cairn::s3
