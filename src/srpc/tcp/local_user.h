// Which user has the other end of a TCP connection on this machine.
#pragma once

#include <sys/types.h>

#include <optional>

#include "reactor/address.h"

namespace cairn::srpc::tcp {

// From the kernel's socket table (sock_diag(7)), without blocking. None: the peer is on another machine or in another
// network namespace, has closed its end, or the kernel doesn't tell.
std::optional<uid_t> local_user_of(const Address& peer, const Address& local);

}  // namespace cairn::srpc::tcp
