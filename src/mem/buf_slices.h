// BufSlices: the Bufs that a chain consists of, in order. One needs no allocation.
//
// Not a general small vector, because each call moves some fifteen chains and nearly all of them are empty or of one
// slice: a move is three words without a branch, and the coroutine frames that hold them stay small.
#pragma once

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "mem/buf.h"

namespace cairn::mem {

class BufSlices {
 public:
  BufSlices() noexcept {}
  BufSlices(const BufSlices& other) { append_copies(other); }
  BufSlices(BufSlices&& other) noexcept { take(other); }
  BufSlices& operator=(const BufSlices& other) {
    if (this == &other) return *this;
    clear();
    append_copies(other);
    return *this;
  }
  BufSlices& operator=(BufSlices&& other) noexcept {
    if (this == &other) return *this;
    if (holds_any()) release();
    take(other);
    return *this;
  }
  ~BufSlices() {
    if (holds_any()) release();
  }

  size_t size() const { return size_; }
  bool empty() const { return size_ == 0; }
  const Buf* begin() const { return data(); }
  const Buf* end() const { return data() + size_; }
  Buf* begin() { return data(); }
  Buf* end() { return data() + size_; }
  const Buf& operator[](size_t i) const { return data()[checked(i)]; }
  Buf& operator[](size_t i) { return data()[checked(i)]; }
  const Buf& front() const { return (*this)[0]; }
  Buf& front() { return (*this)[0]; }
  const Buf& back() const { return (*this)[size_ - 1]; }
  Buf& back() { return (*this)[size_ - 1]; }

  void push_back(Buf&& buf) {
    if (size_ == capacity()) grow(2 * size_t{size_});
    std::construct_at(data() + size_, std::move(buf));
    ++size_;
  }
  // The first `n` of them.
  void erase_front(size_t n);
  void clear() {
    if (size_ > 0) clear_some();
  }

 private:
  Buf* data() { return heap_capacity_ > 0 ? heap_ : &one_; }
  const Buf* data() const { return heap_capacity_ > 0 ? heap_ : &one_; }
  size_t capacity() const { return heap_capacity_ > 0 ? heap_capacity_ : 1; }
  bool holds_any() const { return size_ != 0 || heap_capacity_ != 0; }
  size_t checked(size_t i) const {
    ASSERT(i < size_);
    return i;
  }
  // Into one that holds nothing. Nobody points to a Buf, so its bytes can move.
  void take(BufSlices& other) noexcept {
    // NOLINTNEXTLINE(bugprone-undefined-memory-manipulation): as said above
    std::memcpy(static_cast<void*>(this), &other, sizeof other);  // cairn-allow(memcpy): references, never payload
    other.size_ = 0;
    other.heap_capacity_ = 0;
  }
  void append_copies(const BufSlices& other);
  void grow(size_t capacity);
  void clear_some();
  void release();

  union {
    Buf one_;    // alive if size_ is 1
    Buf* heap_;  // if heap_capacity_ isn't 0
  };
  uint32_t size_ = 0;
  uint32_t heap_capacity_ = 0;
};

}  // namespace cairn::mem
