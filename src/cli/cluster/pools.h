// The commands for pools, and for the labels of nodes and devices.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// Also "node set" and "device set", so after the commands for those nouns.
void add_pool_commands(CLI::App& app, Action& chosen);

// "3 replicas" or "erasure code 4+2".
std::string protection_text(const nlohmann::json& pool);
// A line for each pool on the failures that it still survives, and the node's advice.
std::string tolerance_lines(const nlohmann::json& answer, const Style& style);

}  // namespace cairn::cli
