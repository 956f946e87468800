// StripeWriter: writes one run of bytes as stripes. It sends each data fragment when that is full, and keeps only the
// parity, which it accumulates.
//
// Invariants: a fragment is written by one call, and every position gets one, if only an empty one. So a fragment that
// exists is whole, and one that doesn't is missing. A stripe counts as stored once enough positions have it, and those
// know which others lack it.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "erasure/coder.h"
#include "erasure/stripes.h"

namespace cairn::erasure {

class StripeWriter {
 public:
  // `first`: the id of stripe 0. With a known size the last stripe has smaller fragments; no more may be written then.
  StripeWriter(Stripes& stripes, engine::ChunkId first, std::optional<uint64_t> size, Durability durability,
               Time deadline, bool background = false);
  StripeWriter(const StripeWriter&) = delete;
  StripeWriter& operator=(const StripeWriter&) = delete;
  // Flushed or closed before, if anything was written.
  ~StripeWriter() { release(); }

  // Waits for memory. Before the caller takes any for the first bytes, or all of it could be held by those who wait.
  Task<Result<void>> reserve(CancelToken cancel);
  // Aligned as for object::Writer::write. Errors of earlier stripes surface here or in flush(): no_space, busy (a move
  // has not made room in time), or else unavailable.
  Task<Result<void>> write(mem::BufChain data, CancelToken cancel);
  // Ends the reservation, and hands out what it has of the open stripe. To go on, call reserve(), and write these bytes
  // before any new ones.
  mem::BufChain suspend();
  // Ends the run. All its stripes are stored when it returns ok. May be repeated.
  Task<Result<void>> flush(CancelToken cancel);
  // Gives the run up, and waits for the writes in flight.
  Task<void> close();

  const StripeRun& run() const { return run_; }
  uint64_t reserved_bytes() const { return reserved_bytes_; }
  // A write was given up, and may arrive after its stripe has been deleted.
  bool may_leave_fragments() const { return may_leave_fragments_; }

 private:
  struct Flight {
    Flight(Loop& loop, engine::ChunkId stripe, uint64_t map_epoch) : id(stripe), epoch(map_epoch), changed(loop) {}

    engine::ChunkId id;
    uint64_t epoch;
    Positions skipped = 0;  // they are down
    Positions pending = 0;
    Positions stored = 0;
    std::optional<Error> error{};
    Time awaits_room_until{};  // until then, a pending position is no straggler
    Event changed;
    CancelSource give_up{};
  };

  Task<Result<void>> open_stripe(CancelToken cancel);
  // Takes from the front of `data` what suspend() has handed out.
  Task<Result<void>> restore(mem::BufChain* data, CancelToken cancel);
  void send(mem::BufChain bytes);
  void close_stripe();
  Task<void> store(std::shared_ptr<Flight> flight, uint32_t position, mem::BufChain bytes);
  Task<void> conclude(std::shared_ptr<Flight> flight);
  Task<void> await_fragments(Flight* flight);
  bool can_succeed(const Flight& flight);
  Task<Result<void>> secure(Flight* flight);
  void release();

  Stripes& stripes_;
  FragmentClient& client_;
  StripeRun run_;
  const std::optional<uint64_t> expected_size_;
  const uint32_t needed_;
  const Time deadline_;
  const bool background_;  // see CallContext
  Coder coder_;
  uint64_t reserved_bytes_ = 0;
  // Of the stripe that is being filled.
  std::shared_ptr<Flight> open_;
  uint32_t position_ = 0;
  mem::BufChain fragment_;
  std::vector<mem::BufChain> parity_;
  // Handed out by suspend(), and not back yet.
  size_t suspended_parity_bytes_ = 0;
  size_t suspended_data_bytes_ = 0;

  std::optional<Error> error_;  // the first
  bool may_leave_fragments_ = false;
  Semaphore window_;
  Scope scope_;
};

}  // namespace cairn::erasure
