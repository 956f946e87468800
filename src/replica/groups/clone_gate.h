// Holds a group's clones back while another replica copies the last of its state.
#pragma once

#include <cstddef>

#include "base/status.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::replica {

class CloneGate {
 public:
  // Counts one clone, from a successful begin() until it is destroyed.
  class Pass {
   public:
    explicit Pass(CloneGate& gate) : gate_(gate) {}
    Pass(const Pass&) = delete;
    Pass& operator=(const Pass&) = delete;
    ~Pass() {
      if (has_begun_ && --gate_.running_ == 0) gate_.changed_.set();
    }

    // Waits until clones are no longer held.
    Task<Result<void>> begin(CancelToken cancel);

   private:
    CloneGate& gate_;
    bool has_begun_ = false;
  };

  explicit CloneGate(Loop& loop) : loop_(loop), changed_(loop) {}

  // No clone begins for at most `time`. Returns when those in flight have ended, or after a second.
  Task<void> hold(Duration time);
  // Returns whether the hold has lasted until now.
  bool release();

 private:
  Loop& loop_;
  Time held_until_{};
  size_t running_ = 0;
  Event changed_;
};

}  // namespace cairn::replica
