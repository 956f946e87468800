// Words as people type or paste them.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

namespace cairn {

// Without white space at either end. That includes line ends and the no-break spaces of text pasted from a web page.
std::string_view trim_blanks(std::string_view text);
// Of ASCII letters only, whatever the locale.
std::string lower_case(std::string_view text);
// The number of insertions, deletions and replacements that turn one into the other.
size_t edit_distance(std::string_view a, std::string_view b);

}  // namespace cairn
