// An NFSv4 session lives on one reactor, so the kernel gives all connections of a host to the same one.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "reactor/address.h"

namespace cairn::nfs {

uint32_t reactor_of(const Address& peer, uint32_t reactors);

// When the reactors have begun to listen at that address, in the order of their numbers.
Result<void> steer_connections(const Address& at, uint32_t reactors);

}  // namespace cairn::nfs
