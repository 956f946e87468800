// `cairnd mount`: the process that serves a FUSE mount. `cairn fs mount` starts it.
#pragma once

namespace cairn::node {

// The arguments begin with "mount". Returns the exit code. Unless --foreground is given, it returns once the file
// system is mounted, and a child process goes on.
int run_mount_command(int argc, const char* const* argv);
// The same for `mount.cairn`, a link to cairnd, with the arguments and exit codes that mount(8) defines for a helper.
int run_mount_helper(int argc, const char* const* argv);

}  // namespace cairn::node
