// SharedMapping: a part of a file of the front end, mapped here.
//
// The front end can shrink the file, and its file system can run out of pages. An access then raises SIGBUS. The
// handler replaces the mapping by zeroes and sets a flag, so whoever has read from it checks that flag before it acts.
// Requiring sealed files instead would exclude hugetlbfs and /dev/shm.
//
// A mapping is used by the thread that made it.
#pragma once

#include <csignal>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>

#include "base/status.h"

namespace cairn::vhost {

class BusFault {
 public:
  void set() { is_set_ = 1; }
  bool is_set() const {
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    return is_set_ != 0;
  }

 private:
  volatile std::sig_atomic_t is_set_ = 0;
};

class SharedMapping {
 public:
  // `fault` outlives the mapping, and `fd` need not.
  static Result<std::unique_ptr<SharedMapping>> map(int fd, uint64_t offset, uint64_t bytes, BusFault& fault);
  SharedMapping(const SharedMapping&) = delete;
  SharedMapping& operator=(const SharedMapping&) = delete;
  ~SharedMapping();

  std::span<std::byte> bytes() const { return bytes_; }

 private:
  SharedMapping(std::span<std::byte> pages, std::span<std::byte> bytes, BusFault& fault);
  static void on_bus_error(int number, siginfo_t* info, void* context);

  const std::span<std::byte> pages_;
  const std::span<std::byte> bytes_;  // within pages_
  BusFault& fault_;
  SharedMapping* next_;  // of this thread
};

}  // namespace cairn::vhost
