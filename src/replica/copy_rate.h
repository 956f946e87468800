// CopyRate: how fast the copies of one reactor may go. An operator's limit may change while they wait. Without one,
// they are a rebuild to the reactor's BackgroundScheduler.
#pragma once

#include <algorithm>
#include <cstdint>

#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/background_scheduler.h"
#include "replica/copying_reactors.h"

namespace cairn::replica {

class CopyRate {
 public:
  // Both outlive it. Without `reactors`, no other reactor shares the limit.
  CopyRate(Loop& loop, BackgroundScheduler& scheduler, CopyingReactors* reactors)
      : loop_(loop), scheduler_(scheduler), reactors_(reactors) {}
  CopyRate(const CopyRate&) = delete;
  CopyRate& operator=(const CopyRate&) = delete;
  ~CopyRate();

  // Sets the node's limit, of which each reactor that is copying gets an equal share. 0: no limit.
  void set(uint64_t bytes_per_second) {
    pay_off();
    rate_ = static_cast<double>(bytes_per_second);
  }
  bool is_limited() const { return rate_ > 0; }
  // While it is suspended, copies neither keep to the limit nor yield to clients.
  void set_suspended(bool suspended) { is_suspended_ = suspended; }

  // Waits until what was taken before is paid for. Errors: the token's reason.
  Task<Result<void>> take(uint64_t bytes, CancelToken cancel);

  bool yields() const { return !is_suspended_ && !is_limited() && scheduler_.yields(); }
  uint32_t piece_bytes() const { return yields() ? scheduler_.piece_bytes() : BackgroundScheduler::kLargePieceBytes; }
  // Waits for a piece's turn while it yields. Errors: the token's reason.
  Task<Result<void>> wait_for_turn(uint64_t bytes, CancelToken cancel) const;

 private:
  double share() const;
  void leave_if_idle();
  void pay_off() {
    owed_ = is_limited() && !is_suspended_ ? std::max(0.0, owed_ - share() * (loop_.now() - paid_).seconds()) : 0;
    paid_ = loop_.now();
  }

  Loop& loop_;
  BackgroundScheduler& scheduler_;
  CopyingReactors* const reactors_;
  // Invariant: it is armed exactly while this reactor counts in `reactors_`.
  Timer idle_check_{[](void* self) { static_cast<CopyRate*>(self)->leave_if_idle(); }, this};
  bool has_taken_ = false;  // since the last idle check
  bool is_suspended_ = false;
  double rate_ = 0;
  double owed_ = 0;  // bytes, as of `paid_`
  Time paid_{};
};

}  // namespace cairn::replica
