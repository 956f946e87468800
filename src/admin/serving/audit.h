// The log line of an administrative change: who asked, for what, and how it ended. The log adds the time.
#pragma once

#include <string>
#include <string_view>

#include "admin/message.h"

namespace cairn::admin {

inline constexpr size_t kMaxLoggedBytes = 2048;

// Undoes the percent-encoding of a path or query, so that a search finds a name as people type it.
std::string as_typed(std::string_view encoded);

// Without secrets, and of bounded length.
std::string describe_change(const Request& request, const Response& response);

}  // namespace cairn::admin
