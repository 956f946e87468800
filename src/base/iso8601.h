// Timestamps as documents of AWS's protocols write them.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace cairn {

// "2026-11-30", or the same with "T08:00:00", an optional fraction, and "Z" or an offset such as "+01:00". Nanoseconds
// since 1970. Dates before 1970 are refused, and those after 2261 saturate: retention "until 9999" means forever.
std::optional<int64_t> parse_iso8601(std::string_view text);

}  // namespace cairn
