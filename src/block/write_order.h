// WriteOrder: keeps a delayed write from replacing what its host has since written through another connection of the
// same process. docs/design/volumes.md has the reasons.
//
// A write is listed once it is slow, or its host has aborted it or disconnected. A new write waits for the overlapping
// ones that are listed when it arrives. All reactors share the list, but take its lock only for volumes that are in it.
//
// Invariant: a write waits only for writes that were listed before it, so there are no cycles.
#pragma once

#include <array>
#include <atomic>
#include <boost/intrusive/list.hpp>
#include <cstdint>
#include <mutex>
#include <vector>

#include "block/volume.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/timer.h"

namespace cairn::block {

class WriteOrder {
  struct Bucket;

 public:
  // Far below any host's timeout, and above the latency of an SSD.
  static constexpr Duration kSlowAfter = milliseconds(50);

  class RecentWrites;

  // One write, discard or copy, from its arrival to its completion.
  class Write : public boost::intrusive::list_base_hook<> {
   public:
    Write(WriteOrder& order, RecentWrites& recent, Id128 volume, Range range, CancelToken host);
    Write(const Write&) = delete;
    Write& operator=(const Write&) = delete;
    ~Write();

    bool must_wait() const { return newest_awaited_ != 0; }
    // Errors: the token's reason; busy at the deadline, and from `retry_until` on unless `storage` meets overload.
    Task<Result<void>> wait(const client::Client* storage, client::CallContext context);

   private:
    friend class RecentWrites;
    static void list(void* self);
    // The highest ticket up to `limit` of a listed write that overlaps this one, or 0.
    uint64_t find_overlap(uint64_t limit) const;

    Bucket& bucket_;
    RecentWrites& recent_;
    const Time slow_at_;
    const Id128 volume_;
    const Range range_;
    uint64_t ticket_ = 0;  // 0: it is not listed
    uint64_t newest_awaited_ = 0;
    CancelCallback abandoned_;
  };

  // One reactor's writes that are not slow yet. They share a timer, which is armed only while there are any.
  class RecentWrites {
   public:
    explicit RecentWrites(Loop& loop) : loop_(loop), timer_(&list_slow, this) {}

   private:
    friend class Write;
    void add(Write& write);
    void remove(Write& write);
    static void list_slow(void* self);

    Loop& loop_;
    boost::intrusive::list<Write, boost::intrusive::constant_time_size<false>> writes_;  // oldest first
    Timer timer_;
  };

 private:
  struct Bucket {
    // cairn-allow(lock): a write only reads it while its volume has no delayed writes
    std::atomic<bool> has_writes{false};
    // cairn-allow(lock): a message could not reach a reactor that has stalled with a listed write
    std::mutex mutex;
    uint64_t last_ticket = 0;
    std::vector<const Write*> writes;  // in the order of their tickets
  };

  std::array<Bucket, 256> buckets_;  // by a hash of the volume
};

}  // namespace cairn::block
