// migrate minio.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

void add_migrate_commands(CLI::App& app, Action& chosen);

}  // namespace cairn::cli
