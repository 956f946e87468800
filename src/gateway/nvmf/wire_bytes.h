// Structures of the wire to bytes and back. Never payload.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <span>
#include <string_view>
#include <type_traits>
#include <vector>

#include "base/assert.h"

namespace cairn::nvmf {

template <typename T>
std::span<const std::byte> bytes_of(const T& structure) {
  static_assert(std::is_trivially_copyable_v<T> && alignof(T) == 1);
  return std::as_bytes(std::span(&structure, 1));
}

template <typename T>
std::vector<std::byte> to_bytes(const T& structure) {
  const auto bytes = bytes_of(structure);
  return {bytes.begin(), bytes.end()};
}

template <typename T>
void append(std::vector<std::byte>& out, const T& structure) {
  const auto bytes = bytes_of(structure);
  out.insert(out.end(), bytes.begin(), bytes.end());
}

// `bytes` holds as much, from `offset` on.
template <typename T>
T read_at(std::span<const std::byte> bytes, size_t offset) {
  static_assert(std::is_trivially_copyable_v<T> && alignof(T) == 1);
  ASSERT(offset <= bytes.size() && sizeof(T) <= bytes.size() - offset);
  T structure;
  std::memcpy(&structure, bytes.data() + offset, sizeof structure);  // cairn-allow(memcpy): parameters of commands
  return structure;
}

// Into a field of fixed size; what is too long is cut, what is left is filled.
template <size_t n>
void set_text(char (&field)[n], std::string_view text, char padding) {
  std::memset(field, padding, n);
  std::memcpy(field, text.data(), std::min(n, text.size()));  // cairn-allow(memcpy): text of a page
}

template <typename To, typename From>
void set_bytes(To& to, const From& from) {
  static_assert(sizeof(To) == sizeof(From) && std::is_trivially_copyable_v<To>);
  std::memcpy(&to, &from, sizeof to);  // cairn-allow(memcpy): an identifier
}

// Bytes of an NVMe Qualified Name (base specification, 4.5).
inline constexpr size_t kMaxNqn = 223;

}  // namespace cairn::nvmf
