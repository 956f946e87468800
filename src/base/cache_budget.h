// CacheBudget: memory that caches on any threads share equally.
#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>

namespace cairn {

class CacheBudget {
 public:
  explicit CacheBudget(size_t bytes) : bytes_(bytes) {}

  void join() { members_.fetch_add(1, std::memory_order_relaxed); }
  void leave() { members_.fetch_sub(1, std::memory_order_relaxed); }
  size_t share() const { return bytes_ / std::max<size_t>(members_.load(std::memory_order_relaxed), 1); }

 private:
  const size_t bytes_;
  std::atomic<size_t> members_ = 0;
};

}  // namespace cairn
