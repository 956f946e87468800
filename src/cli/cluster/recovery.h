// The commands for a cluster that has lost its quorum or its addresses.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// "cluster recover" and "cluster readdress", below "cluster".
void add_recovery_commands(CLI::App& cluster, Action& chosen);

}  // namespace cairn::cli
