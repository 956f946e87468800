// The packets that a node sends when it has taken a floating address. They block, and may get lost.
#pragma once

#include <cstdint>
#include <vector>

#include "base/status.h"
#include "file/floating/address_store.h"
#include "reactor/address.h"

namespace cairn::node {

// A gratuitous ARP request (RFC 5227 section 2.3), or an unsolicited neighbour advertisement (RFC 4861 section 7.2.6).
Result<void> announce_address(uint32_t interface, const Address& address);

// A client that waits for a reply sends nothing, and would not learn that its connection has gone with the other node.
// It answers an ACK with wrong numbers by one with the right ones, and this machine's kernel answers that by a reset.
Result<void> send_tickle_acks(const Address& address, const std::vector<file::NotedConnection>& connections);

}  // namespace cairn::node
