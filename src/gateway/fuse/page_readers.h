// PageReaders: the threads that may hold a file's last page, whose end is filled with zeroes.
//
// filemap_read() takes a page first and the file's size afterwards, under no lock. A reader that stalls between the two
// keeps its page through any invalidation, and copies the zeroes if the size has grown meanwhile. That needs no
// preemption: filemap_read_folio() sleeps if the invalidation has locked the page first.
#pragma once

#include <sys/types.h>

#include <cstddef>
#include <map>
#include <utility>
#include <vector>

#include "gateway/fuse/calling_threads.h"

namespace cairn::fuse {

class PageReaders {
 public:
  // The thread may read pages from now on.
  void note_reading(pid_t thread) {
    if (may_read_.size() >= sweep_size_) {
      std::erase_if(may_read_, [](const auto& entry) { return !thread_exists(entry.first); });
      sweep_size_ = 2 * may_read_.size() + kFirstSweepSize;
    }
    may_read_[thread] = true;
  }
  // The thread waits for a reply, and holds no page.
  void note_waiting(pid_t thread) {
    if (const auto found = may_read_.find(thread); found != may_read_.end()) found->second = false;
  }
  // The kernel keeps the attributes, so any thread may read without a request.
  void note_cached_attributes() { all_may_read_ = true; }

  // Those that may have begun a read since the last call.
  std::vector<pid_t> take() {
    std::vector<pid_t> threads;
    for (auto& [thread, may_read] : may_read_) {
      if (std::exchange(may_read, false) || all_may_read_) threads.push_back(thread);
    }
    all_may_read_ = false;
    return threads;
  }

 private:
  static constexpr size_t kFirstSweepSize = 32;

  std::map<pid_t, bool> may_read_;
  bool all_may_read_ = false;
  size_t sweep_size_ = kFirstSweepSize;
};

}  // namespace cairn::fuse
