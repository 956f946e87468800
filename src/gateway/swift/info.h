// GET /info: what this server does, and its limits. What isn't named isn't there.
#pragma once

#include <string>

#include "gateway/swift/call.h"

namespace cairn::swift {

std::string render_info(const Settings& settings);

}  // namespace cairn::swift
