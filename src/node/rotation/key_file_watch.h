// Keeps the key ring of a mount, a volume daemon or a gateway process equal to its key file, so that it outlasts a
// rotation.
#pragma once

#include <string>

#include "reactor/reactor.h"
#include "reactor/task.h"
#include "srpc/key_ring.h"

namespace cairn::node {

inline constexpr Duration kKeyFileInterval = seconds(1);

// Runs until it is cancelled. While the file has no cluster keys or can't be read, the ring stays as it is.
Task<void> watch_key_file(Reactor* reactor, srpc::KeyRing* ring, std::string path, CancelToken cancel);

}  // namespace cairn::node
