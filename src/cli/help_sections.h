// The list of commands in `cairn --help`, in sections by task.
#pragma once

#include <CLI/CLI.hpp>

namespace cairn::cli {

// Call it when `app` has all its commands.
void list_commands_in_sections(CLI::App& app);

}  // namespace cairn::cli
