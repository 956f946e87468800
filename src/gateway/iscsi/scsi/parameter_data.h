// Parameters: parameter data in the making: fields are appended in the order of the standard's tables, big-endian.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "base/assert.h"

namespace cairn::scsi {

class Parameters {
 public:
  Parameters& u8(unsigned value) { return put(value, 1); }
  Parameters& u16(unsigned value) { return put(value, 2); }
  Parameters& u32(uint32_t value) { return put(value, 4); }
  Parameters& u64(uint64_t value) { return put(value, 8); }
  Parameters& zeroes(size_t count) {
    bytes_.resize(bytes_.size() + count);
    return *this;
  }
  Parameters& bytes(std::span<const uint8_t> more) {
    bytes_.insert(bytes_.end(), more.begin(), more.end());
    return *this;
  }
  // Cut or filled up with spaces.
  Parameters& text(std::string_view value, size_t width) {
    for (size_t i = 0; i < width; ++i) u8(i < value.size() ? static_cast<uint8_t>(value[i]) : ' ');
    return *this;
  }
  Parameters& text(std::string_view value) { return text(value, value.size()); }

  size_t size() const { return bytes_.size(); }
  // A length that is known now: the number of bytes behind the field.
  void set_length_u8(size_t at) { set(at, 1); }
  void set_length_u16(size_t at) { set(at, 2); }
  void set_length_u32(size_t at) { set(at, 4); }
  std::vector<uint8_t> take() { return std::move(bytes_); }

 private:
  Parameters& put(uint64_t value, size_t width) {
    for (size_t i = width; i-- > 0;) bytes_.push_back(static_cast<uint8_t>(value >> (8 * i)));
    return *this;
  }
  void set(size_t at, size_t width) {
    ASSERT(at + width <= bytes_.size());
    uint64_t length = bytes_.size() - at - width;
    for (size_t i = width; i-- > 0; length >>= 8) bytes_[at + i] = static_cast<uint8_t>(length);
  }

  std::vector<uint8_t> bytes_;
};

}  // namespace cairn::scsi
