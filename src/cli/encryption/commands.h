// The commands for encryption at rest.
#pragma once

#include "cli/commands.h"

namespace cairn::cli {

// "kms server", below "kms".
void add_key_server_commands(CLI::App& kms, Action& chosen);
// "device encrypt", below "device".
void add_device_encrypt_command(CLI::App& device, Action& chosen);

}  // namespace cairn::cli
