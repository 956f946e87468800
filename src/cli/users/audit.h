// The command that reads the audit log of all nodes.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_audit_command(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
