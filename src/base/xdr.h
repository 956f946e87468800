// XDR (RFC 4506): big-endian words, and byte strings padded to whole words.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "base/big_endian.h"

namespace cairn {

constexpr size_t xdr_padded(size_t bytes) { return (bytes + 3) & ~size_t{3}; }

// After an error it reads zeroes, so a caller reads all that it expects and checks ok() once.
class XdrReader {
 public:
  explicit XdrReader(std::string_view bytes) : rest_(bytes) {}

  uint32_t u32() { return number<4>(); }
  uint64_t u64() { return number<8>(); }
  // An enumeration whose values are 0 to `last`.
  uint32_t at_most(uint32_t last) {
    const uint32_t value = u32();
    ok_ = ok_ && value <= last;
    return ok_ ? value : 0;
  }
  bool flag() { return at_most(1) == 1; }
  std::string_view fixed(size_t size) {
    ok_ = ok_ && size <= rest_.size() && xdr_padded(size) <= rest_.size();
    if (!ok_) return {};
    return std::exchange(rest_, rest_.substr(xdr_padded(size))).substr(0, size);
  }
  std::string_view opaque(uint32_t max_size) { return fixed(at_most(max_size)); }

  // For a value that the caller finds malformed.
  void fail() { ok_ = false; }

  bool ok() const { return ok_; }
  std::string_view rest() const { return rest_; }

 private:
  template <size_t Bytes>
  typename Be<Bytes>::Int number() {
    const std::string_view bytes = fixed(Bytes);
    return ok_ ? load_be<Bytes>({reinterpret_cast<const uint8_t*>(bytes.data()), Bytes}, 0) : 0;
  }

  std::string_view rest_;
  bool ok_ = true;
};

class XdrWriter {
 public:
  XdrWriter() { bytes_.reserve(256); }

  XdrWriter& u32(uint32_t value) { return number(Be32(value)); }
  XdrWriter& u64(uint64_t value) { return number(Be64(value)); }
  XdrWriter& flag(bool value) { return u32(value ? 1 : 0); }
  XdrWriter& fixed(std::string_view bytes) {
    bytes_.append(bytes).append(xdr_padded(bytes.size()) - bytes.size(), '\0');
    return *this;
  }
  XdrWriter& opaque(std::string_view bytes) { return u32(static_cast<uint32_t>(bytes.size())).fixed(bytes); }

  size_t size() const { return bytes_.size(); }
  std::string_view bytes() const { return bytes_; }
  // Takes back what was written behind `size` bytes.
  void truncate(size_t size) { bytes_.resize(size); }
  // Replaces a word that was written.
  void set_u32(size_t at, uint32_t value) {
    const Be32 word(value);
    bytes_.replace(at, sizeof word, reinterpret_cast<const char*>(&word), sizeof word);
  }
  std::string take() { return std::move(bytes_); }

 private:
  template <typename Number>
  XdrWriter& number(Number value) {
    bytes_.append(reinterpret_cast<const char*>(&value), sizeof value);
    return *this;
  }

  std::string bytes_;
};

}  // namespace cairn
