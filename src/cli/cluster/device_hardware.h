// The table of disks in `cairn device list`.
#pragma once

#include <nlohmann/json.hpp>
#include <string>

#include "cli/output.h"

namespace cairn::cli {

// Begins with an empty line. Empty if all devices are files.
std::string render_hardware(const nlohmann::json& devices, const Style& style);

}  // namespace cairn::cli
