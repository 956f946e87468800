// Origin: whether a host is taken at its word. Root and the node's own user on this machine are, and so are networks
// that have been declared open. Anyone else must be named by the target and prove its secret. With a TLS key it has
// done so already.
#pragma once

#include <cstdint>
#include <span>

#include "reactor/address.h"
#include "reactor/network.h"

namespace cairn::block {

enum class Origin : uint8_t {
  trusted,
  foreign,
  keyed,  // from wherever, by TLS, with the key that the target has for this host
};

// Of who has come without TLS. `peer`: the host's address. None (it has gone already) is foreign.
Origin origin_of(const Address& peer, std::span<const Network> open_networks);
// The same for a TCP connection, whose user the kernel knows if it comes over loopback.
Origin origin_of(int socket, const Address& peer, std::span<const Network> open_networks);

}  // namespace cairn::block
