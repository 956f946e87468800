// BufChain: a sequence of Bufs that reads as one run of bytes.
#pragma once

#include <sys/uio.h>

#include <cstddef>
#include <span>
#include <utility>

#include "mem/buf.h"
#include "mem/buf_slices.h"

namespace cairn::mem {

class BufChain {
 public:
  // For whoever keeps something for each slice: 4 MiB in blocks of 1 MiB.
  static constexpr size_t kFewSlices = 4;

  BufChain() = default;
  // NOLINTNEXTLINE(google-explicit-constructor): one Buf is a chain of one
  BufChain(Buf buf) { append(std::move(buf)); }
  BufChain(const BufChain&) = default;
  BufChain& operator=(const BufChain&) = default;
  BufChain(BufChain&& other) noexcept : slices_(std::move(other.slices_)), size_(std::exchange(other.size_, 0)) {}
  BufChain& operator=(BufChain&& other) noexcept {
    slices_ = std::move(other.slices_);
    size_ = this == &other ? size_ : std::exchange(other.size_, 0);
    return *this;
  }
  ~BufChain() = default;

  size_t size() const { return size_; }  // bytes
  bool empty() const { return size_ == 0; }
  const BufSlices& slices() const { return slices_; }
  void clear() {
    slices_.clear();
    size_ = 0;
  }

  // Empty Bufs are dropped; one that continues the last slice is merged with it.
  void append(Buf buf);
  void append(BufChain chain);

  // Shares the blocks.
  BufChain slice(size_t offset, size_t size) const;
  // Removes and returns the first `size` bytes.
  BufChain split_front(size_t size);
  void trim_front(size_t size);

  // Calls f(std::span<const std::byte>) for each slice in order.
  template <typename F>
  void for_each(F&& f) const {
    for (const Buf& buf : slices_) f(buf.bytes());
  }
  // Fills at most `out.size()` entries and returns how many. `skip` bytes at the front are left out.
  size_t to_iovecs(std::span<iovec> out, size_t skip = 0) const;
  // Copies small, non-payload content (headers, metadata) out; size() == out.size().
  void copy_metadata_to(std::span<std::byte> out) const;

 private:
  BufSlices slices_;
  size_t size_ = 0;
};

}  // namespace cairn::mem
