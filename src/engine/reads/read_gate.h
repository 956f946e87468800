// ReadGate: while a disk has a backlog, a shard's further reads wait here, in order. Unlike in the disk's queue, they
// hold no buffers that writes need, and can be cancelled. One read always gets through each gate.
#pragma once

#include <cstdint>

#include "engine/block_device.h"
#include "mem/pool.h"
#include "reactor/sync.h"

namespace cairn::engine {

class ReadGate {
 public:
  // Leaves a read enough of its caller's timeout for the disk's queue.
  static constexpr Duration kLongestWait = seconds(10);

  // Lives while a read is at the disk, or waits for its buffers.
  class Pass {
   public:
    explicit Pass(ReadGate& gate) : gate_(gate) { ++gate_.passes_; }
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;
    ~Pass() {
      --gate_.passes_;
      gate_.returned_.set();
    }

   private:
    ReadGate& gate_;
  };

  ReadGate(Loop& loop, BlockDevice& device, mem::Pool& pool)
      : device_(device), pool_(pool), front_(loop, 1), returned_(loop) {}

  // The line moves by one read in each round of the reactor, which must not limit a fast device.
  bool is_open() const { return has_room() && (front_.available() > 0 || !device_.is_slow()); }
  // Errors: busy (see overload.h), the token's reason.
  Task<Result<void>> wait(Time read_began, CancelToken token);
  // For a read that has waited for kLongestWait, or was cancelled.
  Error refusal(CancelToken token) const;

 private:
  bool has_room() const {
    return passes_ == 0 || !(device_.has_read_backlog() || (device_.is_slow() && pool_.has_waiters()));
  }

  BlockDevice& device_;
  mem::Pool& pool_;
  uint32_t passes_ = 0;
  Semaphore front_;
  Event returned_;
};

}  // namespace cairn::engine
