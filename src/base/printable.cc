#include "base/printable.h"

#include <fmt/format.h>

#include <cstdint>

namespace cairn {
namespace {

struct CodePoint {
  uint32_t value = 0;
  size_t bytes = 0;  // 0: not UTF-8
};

CodePoint first_code_point(std::string_view text) {
  const auto lead = static_cast<uint8_t>(text.front());
  if (lead < 0x80) return {lead, 1};
  if (lead < 0xc2 || lead > 0xf4) return {};
  size_t bytes = 2;
  if (lead >= 0xe0) bytes = lead >= 0xf0 ? 4 : 3;
  if (text.size() < bytes) return {};
  uint32_t value = lead & (0x7fU >> bytes);
  for (const char c : text.substr(1, bytes - 1)) {
    if ((static_cast<uint8_t>(c) & 0xc0) != 0x80) return {};
    value = value << 6 | (static_cast<uint8_t>(c) & 0x3fU);
  }
  return {value, bytes};
}

bool is_unprintable(uint32_t code) {
  return code < 0x20 || (code >= 0x7f && code < 0xa0) || (code >= 0x2028 && code <= 0x202e) ||
         (code >= 0x2066 && code <= 0x2069);
}

}  // namespace

std::string printable(std::string_view text) {
  std::string out;
  out.reserve(text.size());
  while (!text.empty()) {
    const CodePoint first = first_code_point(text);
    const std::string_view bytes = text.substr(0, first.bytes == 0 ? 1 : first.bytes);
    if (first.bytes == 0 || is_unprintable(first.value)) {
      for (const char c : bytes) out += fmt::format("\\x{:02x}", static_cast<uint8_t>(c));
    } else {
      out += bytes;
    }
    text.remove_prefix(bytes.size());
  }
  return out;
}

}  // namespace cairn
