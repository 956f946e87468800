// The encoding of this module's records and messages: a struct's fields in order, without names or padding.
//
//   integer, enumeration, bool   little-endian, in its own size
//   Id128                        16 bytes
//   string, vector               a count (4), then the elements
//   optional, variant            a flag or the index (1), then the value
//   Packed                       one integer in the size of its first member
//   struct                       what its fields() lists
//
// An enumeration needs a function last_value(), which bounds what is decoded.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/assert.h"
#include "base/id.h"
#include "file/packed.h"

namespace cairn::file {

static_assert(std::endian::native == std::endian::little);

template <typename T>
concept PlainBytes = std::is_integral_v<T> || std::is_enum_v<T> || std::is_same_v<T, Id128>;

template <typename Low>
using PackedWord = std::conditional_t<sizeof(Low) == 1, uint8_t, std::remove_const_t<Low>>;

class Encoder {
 public:
  Encoder() { bytes_.reserve(192); }

  template <typename T>
  void operator()(const T& value) {
    if constexpr (PlainBytes<T>) {
      bytes_.append(reinterpret_cast<const char*>(&value), sizeof value);
    } else if constexpr (!std::is_empty_v<T>) {
      std::apply([this](const auto&... field) { ((*this)(field), ...); }, value.fields());
    }
  }
  void operator()(const std::string& text) {
    (*this)(static_cast<uint32_t>(text.size()));
    bytes_.append(text);
  }
  template <typename T>
  void operator()(const std::vector<T>& list) {
    (*this)(static_cast<uint32_t>(list.size()));
    for (const T& element : list) (*this)(element);
  }
  template <typename T>
  void operator()(const std::optional<T>& value) {
    (*this)(value.has_value());
    if (value) (*this)(*value);
  }
  template <typename... T>
  void operator()(const std::variant<T...>& value) {
    (*this)(static_cast<uint8_t>(value.index()));
    std::visit(*this, value);
  }
  template <unsigned LowBits, typename Low, typename High>
  void operator()(const Packed<LowBits, Low, High>& value) {
    ASSERT(uint64_t{value.low} >> LowBits == 0);
    (*this)(static_cast<PackedWord<Low>>(uint64_t{value.low} | uint64_t{value.high} << LowBits));
  }

  std::string take() { return std::move(bytes_); }

 private:
  std::string bytes_;
};

// After an error it reads zeroes. It allocates only for elements that it has read.
class Decoder {
 public:
  explicit Decoder(std::string_view bytes) : rest_(bytes) {}

  template <typename T>
  void operator()(T& value) {
    if constexpr (std::is_same_v<T, bool>) {
      value = at_most(1) == 1;
    } else if constexpr (std::is_enum_v<T>) {
      static_assert(sizeof(T) == 1);
      value = static_cast<T>(at_most(std::to_underlying(last_value(T()))));
    } else if constexpr (PlainBytes<T>) {
      value = T();
      const std::string_view bytes = take(sizeof value);
      if (ok_) std::memcpy(&value, bytes.data(), sizeof value);  // cairn-allow(memcpy): one field
    } else if constexpr (!std::is_empty_v<T>) {
      std::apply([this](auto&&... field) { ((*this)(field), ...); }, value.fields());
    }
  }
  void operator()(std::string& text) { text = take(read<uint32_t>()); }
  template <typename T>
  void operator()(std::vector<T>& list) {
    list.clear();
    for (auto left = read<uint32_t>(); left > 0 && ok_; --left) (*this)(list.emplace_back());
  }
  template <typename T>
  void operator()(std::optional<T>& value) {
    value.reset();
    if (read<bool>()) (*this)(value.emplace());
  }
  template <typename... T>
  void operator()(std::variant<T...>& value) {
    const uint8_t index = at_most(sizeof...(T) - 1);
    uint8_t candidate = 0;
    ((candidate++ == index ? (*this)(value.template emplace<T>()) : void()), ...);
  }
  template <unsigned LowBits, typename Low, typename High>
  void operator()(Packed<LowBits, Low, High>& value) {
    const uint64_t word = read<PackedWord<Low>>();
    value.low = static_cast<Low>(word % (uint64_t{1} << LowBits));
    value.high = static_cast<High>(word >> LowBits);
    ok_ = ok_ && uint64_t{value.high} == word >> LowBits;
  }

  template <typename T>
  T read() {
    T value{};
    (*this)(value);
    return value;
  }
  // Everything was there, and nothing is left.
  bool complete() const { return ok_ && rest_.empty(); }

 private:
  std::string_view take(size_t size) {
    ok_ = ok_ && size <= rest_.size();
    if (!ok_) return {};
    return std::exchange(rest_, rest_.substr(size)).substr(0, size);
  }
  uint8_t at_most(uint8_t last) {
    const auto value = read<uint8_t>();
    ok_ = ok_ && value <= last;
    return ok_ ? value : uint8_t{0};
  }

  std::string_view rest_;
  bool ok_ = true;
};

template <typename... T>
std::string encode(const T&... values) {
  Encoder encoder;
  (encoder(values), ...);
  return encoder.take();
}

template <typename... T>
[[nodiscard]] bool decode(std::string_view bytes, T&... values) {
  Decoder decoder(bytes);
  (decoder(values), ...);
  return decoder.complete();
}

}  // namespace cairn::file
