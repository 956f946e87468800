// Which user has the other end of a TCP connection on this machine. Any user can connect to loopback or listen there,
// so the address proves nothing. The answers come from the kernel's socket table (sock_diag(7)), without blocking.
#pragma once

#include <sys/types.h>

#include <optional>

namespace cairn {

// None: the peer is on another machine or in another network namespace, has closed its end, or the kernel doesn't tell.
std::optional<uid_t> peer_user(int socket);
// For a client: the user who listens at the server's address. Until accept(), the server's end has no owner.
std::optional<uid_t> listening_user(int socket);

// These two can read this process's memory anyway, so they need no credential.
bool is_root_or_self(std::optional<uid_t> user);

}  // namespace cairn
