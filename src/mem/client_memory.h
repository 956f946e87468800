// ClientMemory: decides where one connection's payload is while the client has yet to send or receive it.
//
// A gateway has an allowance of the pool for that, which needs no copy. Nobody ever waits for it: when slow clients
// have used it up, a connection uses a small window of its own on the heap, and copies.
// docs/design/memory.md has the reasons.
#pragma once

#include <cstdint>
#include <utility>

#include "mem/pool.h"
#include "reactor/sync.h"

namespace cairn::mem {

class ClientMemory {
 public:
  // A larger transfer has the window to itself.
  static constexpr uint64_t kWindowBytes = 1 << 20;
  static uint64_t allowance_of(const Pool& pool) { return pool.total_bytes() / 8; }

  // Held for as long as the payload waits for the client.
  class Grant {
   public:
    Grant() = default;
    Grant(Grant&& other) noexcept { *this = std::move(other); }
    Grant& operator=(Grant&& other) noexcept {
      std::swap(source_, other.source_);
      std::swap(bytes_, other.bytes_);
      std::swap(in_pool_, other.in_pool_);
      return *this;
    }
    ~Grant() {
      if (source_ != nullptr) source_->give(bytes_);
    }

    explicit operator bool() const { return source_ != nullptr; }
    bool in_pool() const { return in_pool_; }

   private:
    friend class ClientMemory;
    Grant(Semaphore& source, uint64_t bytes, bool in_pool) : source_(&source), bytes_(bytes), in_pool_(in_pool) {}

    Semaphore* source_ = nullptr;
    uint64_t bytes_ = 0;
    bool in_pool_ = false;
  };

  // `allowance` is the gateway's. It and this object outlive the grants.
  ClientMemory(Loop& loop, Semaphore& allowance) : allowance_(allowance), window_(loop, kWindowBytes) {}

  // Empty: the allowance is used up.
  Grant try_in_pool(uint64_t bytes);
  // Waits only for this connection's earlier transfers.
  Task<Result<Grant>> take(uint64_t bytes, CancelToken token);

 private:
  Semaphore& allowance_;
  Semaphore window_;
};

}  // namespace cairn::mem
