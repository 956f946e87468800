// The two kinds of memory that TLS works between: a queue of records, and the caller's vectors.
#pragma once

#include <sys/uio.h>

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <memory>
#include <span>

#include "base/assert.h"

namespace cairn::srpc::tls {

// Holds no memory while it is empty, so an idle connection costs none, and busy ones reuse what is in the CPU's cache.
class ByteQueue {
 public:
  std::span<std::byte> bytes() const { return {memory_.get() + begin_, size()}; }
  size_t size() const { return end_ - begin_; }
  bool empty() const { return begin_ == end_; }

  // At least `least` bytes behind the content, which may move. add() tells how many were filled.
  std::span<std::byte> room(size_t least) {
    if (capacity_ - end_ < least) {
      const size_t held = size();
      std::unique_ptr<std::byte[]> larger;
      if (capacity_ < held + least) larger = std::make_unique_for_overwrite<std::byte[]>(capacity_ = held + least);
      // cairn-allow(memcpy): the start of a record
      if (held > 0) std::memmove(larger ? larger.get() : memory_.get(), memory_.get() + begin_, held);
      if (larger) memory_ = std::move(larger);
      begin_ = 0;
      end_ = held;
    }
    return {memory_.get() + end_, capacity_ - end_};
  }
  void add(size_t count) {
    ASSERT(count <= capacity_ - end_);
    end_ += count;
    if (empty()) *this = {};
  }
  void drop(size_t count) {
    ASSERT(count <= size());
    begin_ += count;
    if (empty()) *this = {};
  }

 private:
  std::unique_ptr<std::byte[]> memory_;
  size_t capacity_ = 0;
  size_t begin_ = 0;
  size_t end_ = 0;
};

// A position in vectors, which it does not change.
class VectorCursor {
 public:
  explicit VectorCursor(std::span<const iovec> vectors) : next_(vectors.data()) {
    for (const iovec& vector : vectors) left_ += vector.iov_len;
  }
  size_t left() const { return left_; }

  // The next contiguous bytes: at least one, and at most `most`.
  std::span<std::byte> take(size_t most) {
    ASSERT(most > 0 && left_ > 0);
    for (; offset_ == next_->iov_len; ++next_) offset_ = 0;
    const std::span piece(static_cast<std::byte*>(next_->iov_base) + offset_, std::min(most, next_->iov_len - offset_));
    offset_ += piece.size();
    left_ -= piece.size();
    return piece;
  }

  // Copies as much of `bytes` as fits, and returns how much that is.
  size_t fill(std::span<const std::byte> bytes) {
    const size_t total = std::min(bytes.size(), left_);
    for (size_t done = 0; done < total;) {
      const std::span piece = take(total - done);
      // cairn-allow(memcpy): the part of a record that the reader had not asked for when it was decrypted
      std::memcpy(piece.data(), bytes.data() + done, piece.size());
      done += piece.size();
    }
    return total;
  }

 private:
  const iovec* next_;
  size_t offset_ = 0;
  size_t left_ = 0;
};

}  // namespace cairn::srpc::tls
