// JSON that users send, such as policies and manifests.
#pragma once

#include <cstddef>
#include <nlohmann/json.hpp>
#include <string_view>

#include "base/status.h"

namespace cairn::access {

// Errors: invalid_argument, also for more than `max_depth` levels, and for a member that an object has twice, because
// only one of the two would take effect.
Result<nlohmann::json> parse_strict_json(std::string_view text, size_t max_depth);

}  // namespace cairn::access
