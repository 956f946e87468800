// bucket convert.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_convert_command(CLI::App& bucket, Action& chosen);
// For "bucket show". Empty: the bucket has never been converted.
std::string conversion_line(const nlohmann::json& bucket);

}  // namespace cairn::cli
