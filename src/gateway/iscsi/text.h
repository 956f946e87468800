// The text that iSCSI negotiates in (RFC 7143 section 6.1): KEY=VALUE, each ended by a zero byte.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::iscsi {

struct KeyValue {
  std::string_view key;
  std::string_view value;
};

// Views into `text`. nullopt: it isn't such a text.
std::optional<std::vector<KeyValue>> parse_text(std::string_view text);
void append_text(std::string& text, std::string_view key, std::string_view value);

// Decimal or 0x...; within 32 bits.
std::optional<uint32_t> parse_number(std::string_view value);
// Binary values: 0x and hexadecimal digits, or 0b and base64.
std::optional<std::string> parse_binary(std::string_view value);
std::string hex_constant(std::string_view bytes);

// Bytes of keys and values in one negotiation, over however many requests.
inline constexpr size_t kMaxText = 16 * 1024;

inline std::string_view as_text(std::span<const std::byte> bytes) {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}

}  // namespace cairn::iscsi
