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
  // Also what has been consumed.
  std::span<const std::span<std::byte>> segments() const { return {segments_.data(), segments_.size()}; }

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
      const std::span<std::byte> segment = segments_[first_].subspan(offset_);
      const size_t length = std::min(segment.size(), bytes - done);
      visit(segment.first(length), done);
      done += length;
      offset_ = length < segment.size() ? offset_ + length : 0;
      if (offset_ == 0) ++first_;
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
  size_t offset_ = 0;  // in that segment
  uint64_t size_ = 0;
};

}  // namespace cairn::vhost
