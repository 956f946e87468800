// ZeroCopy: sends one reactor's large replies with MSG_ZEROCOPY (docs/design/memory.md).
//
//   offer_payload(zero_copy, stream, chain);      // each chain, in the order of the vectors
//   co_await stream.send_all(vectors, token);     // the caller may drop the chains afterwards, as usual
//
// Invariants:
//   - The kernel gets only memory that a Buf here refers to. The Buf is kept until the kernel reports the completion,
//     even if the stream is closed or moves to another reactor.
//   - The blocks that are kept fit in their pool's budget. Nothing waits for it: the kernel copies the rest.
//   - At most one reactor has outstanding sends on a socket, and only that one reads its error queue.
#pragma once

#include <poll.h>

#include <atomic>
#include <cstddef>
#include <memory>
#include <vector>

#include "base/metrics.h"
#include "mem/buf_chain.h"
#include "mem/pool.h"
#include "reactor/stream.h"

namespace cairn::mem {

class ZeroCopy {
 public:
  static constexpr size_t kMinBytes = size_t{64} << 10;

  struct Options {
    bool enabled = true;
    // A closed connection is aborted when its peer has accepted nothing for so long.
    // Linux gives an ordinary closed socket about 5.5 minutes, and a paused download must not get less.
    Duration close_timeout = seconds(360);
    bool stop_if_copied = true;  // false for tests, since loopback always copies
  };

  ZeroCopy(Pool& pool, Registry& registry, Options options);
  ZeroCopy(const ZeroCopy&) = delete;
  ZeroCopy& operator=(const ZeroCopy&) = delete;
  ~ZeroCopy();

  // Allows loans of that reactor's memory. Before the reactors run. All siblings abandon() before one is destroyed.
  void add_sibling(ZeroCopy& other) { siblings_.push_back(&other); }
  // Drops all buffers. Nothing may write to their pools afterwards, because the kernel can still be sending.
  void abandon();

  // The next send_all() of `stream` has a vector for each slice of `chain`, whose bytes never change again.
  void offer(Stream& stream, const BufChain& chain);
  // Of this pool, by the sends of any reactor.
  size_t pinned_bytes() const { return pinned_bytes_; }
  size_t budget_bytes() const { return pool_.total_bytes() / 8; }

 private:
  class Charge;
  struct SocketState;
  class Sender;

  bool track(const std::shared_ptr<SocketState>& socket, int fd);
  void reap(SocketState& socket);
  static void sweep(void* self);

  Pool& pool_;
  const Options options_;
  std::vector<ZeroCopy*> siblings_{this};
  std::atomic<size_t> pinned_bytes_{0};  // cairn-allow(lock): borrowers charge it, once for each large send
  std::vector<std::shared_ptr<SocketState>> sockets_;
  std::vector<pollfd> polled_;
  Timer timer_{&sweep, this};  // armed while there are sockets_
  Duration sweep_interval_{};
  Counter& sent_bytes_;
  Counter& over_budget_;
  Counter& refused_;
  Counter& copied_;
  Gauge& pinned_gauge_;
};

// `zero_copy` may be null.
inline void offer_payload(ZeroCopy* zero_copy, Stream& stream, const BufChain& chain) {
  if (chain.size() >= ZeroCopy::kMinBytes && zero_copy != nullptr) zero_copy->offer(stream, chain);
}

}  // namespace cairn::mem
