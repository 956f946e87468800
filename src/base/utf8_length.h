// Finds the characters in bytes that may be UTF-8.
#pragma once

#include <cstddef>
#include <string_view>

namespace cairn {

// The length of the character (RFC 3629) at the front of a text that is not empty, or 0 if there is none.
size_t utf8_length(std::string_view text);

}  // namespace cairn
