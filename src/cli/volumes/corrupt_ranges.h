// The unreadable ranges of volumes and snapshots, and how to clear them.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

namespace cairn::cli {

// Empty if the response has no "corrupt_ranges".
std::string render_corrupt_ranges(const nlohmann::json& answer);

}  // namespace cairn::cli
