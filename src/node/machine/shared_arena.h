// SharedArena: one heap for a pool of threads. With an arena each, every thread would keep the peak of all for a while.
#pragma once

#include <mutex>
#include <optional>

namespace cairn::node {

// Does nothing with another allocator than jemalloc. Thread-safe.
class SharedArena {
 public:
  void add_this_thread();

 private:
  std::once_flag created_;
  std::optional<unsigned> arena_;
};

}  // namespace cairn::node
