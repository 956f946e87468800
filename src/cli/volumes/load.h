// The commands below "load", and "volume latency".
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// After the commands of volumes.
void add_load_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
