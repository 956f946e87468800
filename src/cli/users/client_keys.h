// The commands for the keys of mounts and hypervisors.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_client_key_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
