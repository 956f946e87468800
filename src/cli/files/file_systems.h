// The commands below "fs" and "address".
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "cli/commands.h"
#include "cli/node_location.h"

namespace cairn::cli {

// Finds the node, once the command line has been parsed.
using Locate = std::function<std::expected<Target, Failure>()>;

void add_file_system_commands(CLI::App& app, Action& chosen, Locate locate);
void add_file_salvage_command(CLI::App& fs, Action& chosen);
void add_file_copy_command(CLI::App& fs, Action& chosen);
void add_nlm_commands(CLI::App& fs, Action& chosen);
void add_address_commands(CLI::App& app, Action& chosen);
void add_mount_command(CLI::App& fs, Action& chosen, Locate locate);

// Where the API has a file system.
std::string file_system_path(std::string_view name);

}  // namespace cairn::cli
