// ReadInterrupter: cancels a read that is inside a closing gate while memory is short, so that it can be retried.
// The writes that wait at the gate may hold the memory that the read waits for, and the gate waits for the read.
// Every read has one, so it arms its timer only once the gate closes.
#pragma once

#include "block/volumes/gate.h"
#include "mem/pool.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"

namespace cairn::block {

class ReadInterrupter {
 public:
  ReadInterrupter(mem::Pool& pool, Gate& gate, CancelToken parent)
      : pool_(pool),
        gate_(gate),
        parent_(parent),
        timer_(&on_time, this),
        callback_(parent, &on_parent, this),
        closing_(gate.closing(), &on_closing, this) {
    if (parent.cancelled()) source_.cancel(parent.reason());
    if (!gate.is_open()) on_closing(this);
  }
  ReadInterrupter(const ReadInterrupter&) = delete;
  ReadInterrupter& operator=(const ReadInterrupter&) = delete;
  ~ReadInterrupter() { pool_.loop().disarm(timer_); }

  CancelToken token() { return source_; }
  bool interrupted() { return token().cancelled() && !parent_.cancelled(); }

 private:
  static constexpr Duration kInterval = milliseconds(100);

  static void on_closing(void* argument) {
    auto& self = *static_cast<ReadInterrupter*>(argument);
    self.pool_.loop().arm_in(self.timer_, kInterval);
  }
  static void on_time(void* argument) {
    auto& self = *static_cast<ReadInterrupter*>(argument);
    if (self.pool_.has_waiters() && !self.gate_.is_open()) {
      self.source_.cancel(Errc::cancelled);
    } else {
      self.pool_.loop().arm_in(self.timer_, kInterval);
    }
  }
  static void on_parent(void* argument) {
    auto& self = *static_cast<ReadInterrupter*>(argument);
    self.source_.cancel(self.parent_.reason());
  }

  mem::Pool& pool_;
  Gate& gate_;
  CancelToken parent_;
  CancelSource source_;
  Timer timer_;
  CancelCallback callback_;
  CancelCallback closing_;
};

}  // namespace cairn::block
