// This machine's network interfaces, for floating addresses. All of these block.
#pragma once

#include <cstdint>
#include <vector>

#include "base/status.h"
#include "file/floating/address_store.h"
#include "reactor/address.h"

namespace cairn::node {

// The index of the interface that is up in the address's network. Errors say why there is none, or why it won't do.
Result<uint32_t> interface_for(const Address& address);
Result<void> check_network_rights();

// As an address without a network of its own, so that the machine never uses it for its own connections.
Result<void> add_address(uint32_t interface, const Address& address, uint32_t lifetime_seconds);
Result<void> remove_address(uint32_t interface, const Address& address);

// Established ones. Those to `first_port` come first, since only so many are returned.
std::vector<file::NotedConnection> list_connections(const Address& address, uint16_t first_port);

}  // namespace cairn::node
