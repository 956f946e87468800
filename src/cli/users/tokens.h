// The commands for the named tokens of the admin API.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_token_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
