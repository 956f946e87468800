// `cairnd backup`: the process behind the commands of `cairn backup` that are given a URL in place of a remote.
#pragma once

namespace cairn::node {

// The arguments begin with "backup". Returns an exit code of cairn(1).
int run_backup_command(int argc, const char* const* argv);

}  // namespace cairn::node
