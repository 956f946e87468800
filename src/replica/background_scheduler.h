// BackgroundScheduler: paces all background work of one reactor, so that its clients keep their latency.
//
//   CO_TRY(co_await scheduler.admit(scheduler.piece_bytes(), cancel, work));   // before each piece, holding no memory
//
// Without clients it admits everything at once. Otherwise the work moves in small pieces that take turns, at a rate
// that rises until clients are delayed (client_load.h), and then falls as far as a floor. Those are the clients of this
// reactor, and of the ones that the work reads from and writes to, which tell their state in each reply.
#pragma once

#include <array>
#include <cstdint>

#include "engine/background_pace.h"
#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/client_load.h"

namespace cairn::replica {

class BackgroundScheduler final : public engine::BackgroundPace {
 public:
  // Clients that saturate a node must not starve it. A rebuild has its floor whatever else runs.
  static constexpr double kRebuildFloorBytesPerSecond = 32 << 20;
  static constexpr double kFloorBytesPerSecond = 8 << 20;
  static constexpr uint32_t kSmallPieceBytes = 64 << 10;
  static constexpr uint32_t kLargePieceBytes = 1 << 20;

  // In the load that a reply to background work reports, above its ClientState.
  static constexpr uint32_t kSlowDisk = 0x100;

  explicit BackgroundScheduler(Loop& loop) : loop_(loop), clients_(loop) {}

  ClientLoad& clients() { return clients_; }
  // From a reply to background work.
  void note(uint32_t load);
  // The work uses one, where each piece costs a seek.
  void note_slow_disk();

  bool yields() override { return loop_.now() < yield_until_ || clients_.state() != ClientState::idle; }
  // How large the next piece should be, so that a client's request queues behind little.
  uint32_t piece_bytes();
  Task<Result<void>> admit(uint64_t bytes, CancelToken cancel, Work work) override;

 private:
  bool seeks() const { return loop_.now() < seeks_until_; }
  void adjust();

  Loop& loop_;
  ClientLoad clients_;
  Time yield_until_{};
  Time seeks_until_{};

  double rate_ = kRebuildFloorBytesPerSecond;
  bool has_delayed_clients_ = false;
  Time next_turn_{};
  Time next_rebuild_turn_{};

  Time adjusted_{};
  uint64_t bytes_since_adjusted_ = 0;
  std::array<uint32_t, 4> replies_{};      // since then, by their ClientState
  ClientState state_ = ClientState::idle;  // of all together, as of then
};

}  // namespace cairn::replica
