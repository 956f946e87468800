// The commands for pools, and for the labels of nodes and devices.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// Also "node set" and "device set", so after the commands for those nouns.
void add_pool_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
