// BufSlices: the Bufs that a chain consists of, in order. A few need no allocation.
//
// Not a general small vector, because each call moves some fifteen chains and nearly all of them are empty or of one
// slice: whether there is anything to move or to give back is one look, and what was moved needs no destructor.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <utility>

#include "base/assert.h"
#include "mem/buf.h"

namespace cairn::mem {

class BufSlices {
 public:
  // Requests of up to 4 MiB in 1 MiB blocks need no allocation.
  static constexpr size_t kInline = 4;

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
    if (size_ > 0 || heap_ != nullptr) release();
    take(other);
    return *this;
  }
  ~BufSlices() {
    if (size_ > 0 || heap_ != nullptr) release();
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
    if (size_ == capacity_) grow(2 * size_t{capacity_});
    std::construct_at(data() + size_, std::move(buf));
    ++size_;
  }
  // The first `n` of them.
  void erase_front(size_t n);
  void clear() {
    if (size_ > 0) clear_some();
  }

 private:
  Buf* data() { return heap_ != nullptr ? heap_ : inline_; }
  const Buf* data() const { return heap_ != nullptr ? heap_ : inline_; }
  size_t checked(size_t i) const {
    ASSERT(i < size_);
    return i;
  }
  // Into one that holds nothing. A Buf that was moved from owns nothing and is left without a destructor call.
  void take(BufSlices& other) noexcept {
    if (other.size_ > 1 || other.heap_ != nullptr) [[unlikely]] {
      take_several(other);
    } else if (other.size_ == 1) {
      size_ = std::exchange(other.size_, 0);
      std::construct_at(inline_, std::move(other.inline_[0]));
    }
  }
  void take_several(BufSlices& other) noexcept;
  void append_copies(const BufSlices& other);
  void grow(size_t capacity);
  void clear_some();
  void release();

  Buf* heap_ = nullptr;  // null: they are in inline_
  uint32_t size_ = 0;
  uint32_t capacity_ = kInline;
  union {
    Buf inline_[kInline];  // the first size_ of them are alive
  };
};

}  // namespace cairn::mem
