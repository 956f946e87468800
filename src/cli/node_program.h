// For commands that run cairnd as a client of the cluster.
#pragma once

#include <string>
#include <vector>

#include "cli/files/file_systems.h"
#include "system/spawn.h"

namespace cairn::cli {

inline std::string node_program() { return system::program_beside("cairnd"); }
// Fills in the SRPC address of the session's node, and its key file unless one was given.
std::expected<void, Failure> ask_own_node(const Session& session, const Locate& locate, std::string& node,
                                          std::string& key_file);
// Replaces this process. Returns only if that fails.
Failure become(std::vector<std::string> words);

// "volume serve", below "volume".
void add_serve_command(CLI::App& volume, Action& chosen, Locate locate);

}  // namespace cairn::cli
