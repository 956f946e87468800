// `cairnd smb-lock`, which CTDB runs to take its cluster lock.
#pragma once

#include <string>

namespace cairn::node {

// Speaks the protocol of CTDB's mutex helpers, and returns the exit code. `node`: an SRPC address.
int run_smb_lock_command(const std::string& node, const std::string& key_file);

}  // namespace cairn::node
