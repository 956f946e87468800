// RetryingThreads: the threads that have just got ESTALE, and for which the kernel resolves the path once more.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <unordered_map>

#include "reactor/loop.h"

namespace cairn::fuse {

class RetryingThreads {
 public:
  static constexpr Duration kRetryTime = seconds(5);

  explicit RetryingThreads(Loop& loop) : loop_(loop) {}

  void add(pid_t thread) {
    const Time now = loop_.now();
    std::erase_if(retries_, [now](const auto& entry) { return entry.second.until < now; });
    retries_[thread] = {now + kRetryTime, kFilesOfRetry};
  }
  bool contains(pid_t thread) const {
    const auto found = retries_.find(thread);
    return found != retries_.end() && found->second.files_left > 0 && loop_.now() < found->second.until;
  }
  void count_file(pid_t thread) {
    if (contains(thread)) --retries_[thread].files_left;
  }

 private:
  // A retry looks its file up a few times. The thread's later calls need no holds.
  static constexpr uint32_t kFilesOfRetry = 32;
  struct Retry {
    Time until;
    uint32_t files_left = 0;
  };

  Loop& loop_;
  std::unordered_map<pid_t, Retry> retries_;
};

}  // namespace cairn::fuse
