// The latest lines of the log, in memory, for a support bundle.
#pragma once

#include <string>
#include <vector>

namespace cairn::log {

// Call it before any other thread runs.
void keep_recent_lines();
// Oldest first, as text without a newline.
std::vector<std::string> recent_lines();

}  // namespace cairn::log
