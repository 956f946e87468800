// GuestBuffer: scattered guest memory that is read or written once, from front to back. The guest can change it at any
// time, so only copies are checked and used.
#pragma once

#include <algorithm>
#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <span>

#include "base/assert.h"

namespace cairn::vhost {

class GuestBuffer {
 public:
  // What is left.
  uint64_t size() const { return size_; }

  void append(std::span<std::byte> segment) {
    ASSERT(!segment.empty());
    segments_.push_back(segment);
    size_ += segment.size();
  }

  // Calls visit(segment, offset) for the parts of the next `bytes`, and drops them.
  template <typename Visit>
  void consume(size_t bytes, Visit visit) {
    ASSERT(bytes <= size_);
    size_ -= bytes;
    for (size_t done = 0; done < bytes;) {
      std::span<std::byte>& segment = segments_[first_];
      const size_t length = std::min(segment.size(), bytes - done);
      visit(segment.first(length), done);
      done += length;
      segment = segment.subspan(length);
      if (segment.empty()) ++first_;
    }
  }

  template <typename T>
  T take() {
    T value;
    consume(sizeof value, [&value](std::span<std::byte> part, size_t offset) {
      // cairn-allow(memcpy): headers and descriptors, never payload
      std::memcpy(reinterpret_cast<std::byte*>(&value) + offset, part.data(), part.size());
    });
    // The compiler must not read the guest's memory again in place of the copy.
    __atomic_signal_fence(__ATOMIC_SEQ_CST);
    return value;
  }

  // Once, before anything is consumed.
  std::byte& take_last_byte() {
    ASSERT(size_ > 0);
    --size_;
    return segments_.back().back();
  }

 private:
  boost::container::small_vector<std::span<std::byte>, 3> segments_;
  size_t first_ = 0;
  uint64_t size_ = 0;
};

}  // namespace cairn::vhost
