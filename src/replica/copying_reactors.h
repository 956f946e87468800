// CopyingReactors: how many reactors of a node share its rebuild rate at the moment. Thread-safe.
#pragma once

#include <atomic>
#include <cstdint>

namespace cairn::replica {

class CopyingReactors {
 public:
  void join() { count_.fetch_add(1, std::memory_order_relaxed); }
  void leave() { count_.fetch_sub(1, std::memory_order_relaxed); }
  uint32_t count() const { return count_.load(std::memory_order_relaxed); }

 private:
  // cairn-allow(lock): the limit is the node's, and a reactor changes the count only when its copies start or pause
  std::atomic<uint32_t> count_{0};
};

}  // namespace cairn::replica
