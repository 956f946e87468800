// WriteExpiry: cancels a queue's writes in their volumes when the host may have failed over (failover_deadline.h).
// The writes share one token and one timer, which runs only while the queue has writes.
#pragma once

#include <algorithm>
#include <memory>
#include <utility>

#include "block/volume.h"
#include "gateway/nvmf/queue_counts.h"
#include "gateway/nvmf/status.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"

namespace cairn::nvmf {

class WriteExpiry {
 public:
  // It must outlive the call that gets its context.
  class Write {
   public:
    explicit Write(WriteExpiry& expiry) : source_(expiry.source_) {
      if (!expiry.timer_.armed()) check(&expiry);
    }
    block::Volume::CallContext context() const { return {.cancel = *source_}; }
    // A host that was only stalled repeats an expired write.
    Status status_for(Errc code) const {
      return code == Errc::cancelled && source_->cancelled() ? status::interrupted : status_of(code, true);
    }

   private:
    const std::shared_ptr<CancelSource> source_;
  };

  // `serving` cancels all writes for good. All arguments outlive it.
  WriteExpiry(Loop& loop, const QueueCounts& counts, CancelToken serving)
      : loop_(loop), counts_(counts), timer_(&check, this), on_end_(serving, &end, this) {
    if (serving.cancelled()) end(this);
  }
  WriteExpiry(const WriteExpiry&) = delete;
  WriteExpiry& operator=(const WriteExpiry&) = delete;
  ~WriteExpiry() { loop_.disarm(timer_); }

  bool host_is_overdue() const { return loop_.now() >= deadline(); }

 private:
  // The controller can also move the deadline forward.
  static constexpr Duration kCheckInterval = milliseconds(250);

  Time deadline() const { return counts_.overdue_at.load(std::memory_order_relaxed); }
  static void end(void* self) { static_cast<WriteExpiry*>(self)->source_->cancel(); }
  static void check(void* argument) {
    auto& self = *static_cast<WriteExpiry*>(argument);
    if (self.source_.use_count() == 1 || self.source_->cancelled()) return;
    if (self.host_is_overdue()) {
      std::exchange(self.source_, std::make_shared<CancelSource>())->cancel();
    } else {
      self.loop_.arm(self.timer_, std::min(self.deadline(), self.loop_.now() + kCheckInterval));
    }
  }

  Loop& loop_;
  const QueueCounts& counts_;
  std::shared_ptr<CancelSource> source_ = std::make_shared<CancelSource>();  // of the writes since the last expiry
  Timer timer_;
  CancelCallback on_end_;
};

}  // namespace cairn::nvmf
