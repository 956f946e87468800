// Huge pages for the reactors' heaps. The chunk maps of a large volume span more small pages than the TLB holds.
#pragma once

#include <condition_variable>
#include <map>
#include <mutex>
#include <stop_token>
#include <thread>

namespace cairn::node {

// Does nothing with another allocator than jemalloc.
class HeapPages {
 public:
  // Not on a reactor, since the watching thread would inherit its core.
  void start();
  // Applies to what the calling thread's arena maps from now on, once it has grown past a few MiB.
  void add_this_thread();

 private:
  void watch(const std::stop_token& stop);

  std::mutex mutex_;
  std::condition_variable_any stopped_;
  std::map<unsigned, bool> is_keeping_;  // by arena
  std::jthread watcher_;
};

}  // namespace cairn::node
