// WriteLimit: how far the journal may be written before the superblock must be renewed. Recovery searches the ring only
// up to that position (docs/design/engine.md).
//
// The limit is a window ahead of the journal's head, and is renewed when half of that is used. The window follows the
// rate of writes, so that a busy journal does not wait and an idle one leaves little to search.
//
// Invariant: no batch begins at or after the limit of any superblock that a crash could leave as the newest. So a lower
// limit applies before its superblock is written, and a higher one only when that is durable.
#pragma once

#include <cstdint>
#include <functional>

#include "base/time.h"
#include "engine/types.h"
#include "reactor/loop.h"

namespace cairn::engine {

class WriteLimit {
 public:
  // `renew` starts the write of a superblock.
  WriteLimit(Loop& loop, uint64_t ring_bytes, std::function<void()> renew);
  WriteLimit(const WriteLimit&) = delete;
  WriteLimit& operator=(const WriteLimit&) = delete;
  ~WriteLimit() { loop_.disarm(review_timer_); }

  // Superblocks carry a limit from the next one on.
  void enable() { is_enabled_ = true; }
  bool is_enabled() const { return is_enabled_; }
  // Afterwards only advance() asks for renewals.
  void stop();

  bool allows_batch() const { return head_ < limit_; }
  // The next batch begins at `head`.
  void advance(Lsn head);

  // These enclose the write of each superblock, one at a time. propose() returns its limit, or zero for none.
  Lsn propose();
  void confirm(Lsn limit);

 private:
  void request_renewal();
  void schedule_review();
  void review();

  Loop& loop_;
  const uint64_t min_window_bytes_;
  const uint64_t max_window_bytes_;
  const std::function<void()> renew_;
  uint64_t window_bytes_;
  Lsn head_{};
  Lsn limit_{UINT64_MAX};
  Lsn reviewed_head_{};
  Time confirmed_at_;
  bool is_enabled_ = false;
  bool is_renewing_ = false;
  bool is_stopped_ = false;
  Timer review_timer_;  // armed while the window is above its minimum
};

}  // namespace cairn::engine
