// Turn: gives a semaphore's units back at the end of a block.
//
//   CO_TRY(co_await semaphore.take(1, token));
//   const Turn turn(semaphore);
#pragma once

#include "reactor/sync.h"

namespace cairn {

class Turn {
 public:
  // Of units that were taken.
  explicit Turn(Semaphore& semaphore, uint64_t units = 1) : semaphore_(semaphore), units_(units) {}
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;
  ~Turn() { semaphore_.give(units_); }

 private:
  Semaphore& semaphore_;
  const uint64_t units_;
};

}  // namespace cairn
