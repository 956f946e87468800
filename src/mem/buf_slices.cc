#include "mem/buf_slices.h"

#include <algorithm>

namespace cairn::mem {

void BufSlices::append_copies(const BufSlices& other) {
  const size_t wanted = size_ + other.size();
  if (wanted > capacity()) grow(wanted);
  std::uninitialized_copy(other.begin(), other.end(), end());
  size_ = static_cast<uint32_t>(wanted);
}

void BufSlices::grow(size_t capacity) {
  capacity = std::max<size_t>(capacity, 4);
  Buf* const larger = std::allocator<Buf>().allocate(capacity);
  std::uninitialized_move(begin(), end(), larger);
  const uint32_t size = size_;
  release();
  heap_ = larger;
  size_ = size;
  heap_capacity_ = static_cast<uint32_t>(capacity);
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
  const uint32_t size = std::exchange(size_, 0);
  if (heap_capacity_ > 0) {
    std::destroy_n(heap_, size);
    std::allocator<Buf>().deallocate(heap_, std::exchange(heap_capacity_, 0));
  } else if (size > 0) {
    std::destroy_at(&one_);
  }
}

}  // namespace cairn::mem
