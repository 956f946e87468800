// The commands that lead to the web console, and collect a support bundle.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_console_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
