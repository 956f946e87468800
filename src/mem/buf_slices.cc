#include "mem/buf_slices.h"

#include <algorithm>

namespace cairn::mem {

void BufSlices::take_several(BufSlices& other) noexcept {
  size_ = std::exchange(other.size_, 0);
  heap_ = std::exchange(other.heap_, nullptr);
  capacity_ = std::exchange(other.capacity_, uint32_t{kInline});
  if (heap_ == nullptr) std::uninitialized_move_n(other.inline_, size_, inline_);
}

void BufSlices::append_copies(const BufSlices& other) {
  const size_t wanted = size_ + other.size();
  if (wanted > capacity_) grow(wanted);
  std::uninitialized_copy(other.begin(), other.end(), end());
  size_ = static_cast<uint32_t>(wanted);
}

void BufSlices::grow(size_t capacity) {
  Buf* const larger = std::allocator<Buf>().allocate(capacity);
  std::uninitialized_move(begin(), end(), larger);
  const uint32_t size = size_;
  release();
  heap_ = larger;
  size_ = size;
  capacity_ = static_cast<uint32_t>(capacity);
}

void BufSlices::erase_front(size_t n) {
  ASSERT(n <= size_);
  std::move(begin() + n, end(), begin());
  std::destroy(end() - n, end());
  size_ -= static_cast<uint32_t>(n);
}

void BufSlices::clear_some() {
  std::destroy(begin(), end());
  size_ = 0;
}

void BufSlices::release() {
  std::destroy(begin(), end());
  if (heap_ != nullptr) std::allocator<Buf>().deallocate(heap_, capacity_);
  heap_ = nullptr;
  size_ = 0;
  capacity_ = kInline;
}

}  // namespace cairn::mem
