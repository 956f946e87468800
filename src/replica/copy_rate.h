// CopyRate: how fast the copies of one reactor may go. An operator's limit may change while they wait. Without one,
// they run at full speed while no clients are active. Otherwise they move small pieces, at a rate that rises until the
// clients here or at a source are delayed (client_load.h), and then falls as far as a floor.
#pragma once

#include <algorithm>
#include <cstdint>

#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/client_load.h"
#include "replica/copying_reactors.h"

namespace cairn::replica {

class CopyRate {
 public:
  // `reactors` outlives it. Null: no other reactor shares the limit.
  explicit CopyRate(Loop& loop, CopyingReactors* reactors = nullptr) : loop_(loop), reactors_(reactors) {}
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

  // Clients that saturate a node must not starve its rebuild.
  static constexpr double kFloorBytesPerSecond = 32 << 20;
  static constexpr uint32_t kYieldingPieceBytes = 128 << 10;

  // The state of the clients on this reactor, or on one that a copy reads from.
  void note(ClientState state);
  void note_read(uint32_t bytes, Duration latency);
  bool yields() const { return !is_suspended_ && !is_limited() && loop_.now() < yield_until_; }
  // Whether the next piece should have kYieldingPieceBytes, so that a client's request queues behind little.
  bool next_piece_is_small();
  // Waits for the next piece's turn. Errors: the token's reason.
  Task<Result<void>> wait_for_gap(CancelToken cancel, uint64_t bytes = kYieldingPieceBytes);

 private:
  void adjust();
  double share() const;
  void leave_if_idle();
  void pay_off() {
    owed_ = is_limited() && !is_suspended_ ? std::max(0.0, owed_ - share() * (loop_.now() - paid_).seconds()) : 0;
    paid_ = loop_.now();
  }

  Loop& loop_;
  CopyingReactors* const reactors_;
  // Invariant: it is armed exactly while this reactor counts in `reactors_`.
  Timer idle_check_{[](void* self) { static_cast<CopyRate*>(self)->leave_if_idle(); }, this};
  bool has_taken_ = false;  // since the last idle check
  bool is_suspended_ = false;
  double rate_ = 0;
  double owed_ = 0;  // bytes, as of `paid_`
  Time paid_{};
  Time yield_until_{};
  Time next_turn_{};
  Time measuring_until_{};
  Time delayed_until_{};
  Time adjusted_{};
  double yielding_rate_ = kFloorBytesPerSecond;
  uint64_t bytes_since_adjusted_ = 0;
  bool has_delayed_clients_ = false;
  Duration small_read_latency_{};  // a moving average
  uint32_t pieces_ = 0;
};

}  // namespace cairn::replica
