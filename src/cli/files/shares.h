// The commands for SMB.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// "share", and "password" below "user". After add_user_commands().
void add_share_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
