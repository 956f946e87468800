// `cairnd serve`, which `cairn volume serve` runs: one volume as a vhost-user-blk device, on one reactor.
#pragma once

namespace cairn::node {

// argv[0] is "serve". Returns the exit code.
int run_serve_command(int argc, const char* const* argv);

}  // namespace cairn::node
