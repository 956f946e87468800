// Whole numbers in protocol text.
#pragma once

#include <charconv>
#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn {

// None unless all of the text is a decimal number that fits. Signed types accept a minus sign.
template <typename Int = uint64_t>
std::optional<Int> parse_decimal(std::string_view text) {
  Int value = 0;
  const auto [end, problem] = std::from_chars(text.begin(), text.end(), value);
  if (problem != std::errc() || end != text.end()) return std::nullopt;
  return value;
}

}  // namespace cairn
