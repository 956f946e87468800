// Text from users or peers, made safe for a terminal or a log line.
#pragma once

#include <string>
#include <string_view>

namespace cairn {

// Control characters (C0, DEL, C1), bidirectional overrides and bytes that are not UTF-8 become \xNN. So the text
// stays on its line, sends no escape sequence, and doesn't reorder what follows it.
std::string printable(std::string_view text);

}  // namespace cairn
