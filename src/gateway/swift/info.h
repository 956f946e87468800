// GET /info: what this server does, and its limits. What isn't named isn't there.
#pragma once

#include <string>
#include <vector>

#include "gateway/swift/call.h"

namespace cairn::swift {

// `pools` are listed as storage policies; the first is the default.
std::string render_info(const Settings& settings, const std::vector<std::string>& pools);

}  // namespace cairn::swift
