// `cairnd mount`: the process that serves a FUSE mount. `cairn fs mount` starts it.
#pragma once

namespace cairn::node {

// The arguments begin with "mount". Returns the exit code. Unless --foreground is given, it returns once the file
// system is mounted, and a child process goes on.
int run_mount_command(int argc, const char* const* argv);

}  // namespace cairn::node
