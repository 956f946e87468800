// The text of HTTP headers.
#pragma once

#include <algorithm>
#include <string_view>

namespace cairn::remote {

// A token of RFC 9110, section 5.6.2.
inline bool is_header_name(std::string_view text) {
  constexpr std::string_view kDelimiters = "\"(),/:;<=>?@[\\]{}";
  return !text.empty() &&
         std::ranges::all_of(text, [&](char c) { return c > ' ' && c <= '~' && !kDelimiters.contains(c); });
}

inline bool is_header_value(std::string_view text) {
  return std::ranges::none_of(text, [](char c) { return c == '\r' || c == '\n' || c == '\0'; });
}

inline std::string_view trim_whitespace(std::string_view text) {
  const size_t first = text.find_first_not_of(" \t\r\n");
  if (first == std::string_view::npos) return {};
  return text.substr(first, text.find_last_not_of(" \t\r\n") + 1 - first);
}

}  // namespace cairn::remote
