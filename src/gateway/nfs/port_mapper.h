// The look-ups of the port mapper and of rpcbind (RFC 1833), for a machine that runs neither. No mount option names the
// lock manager's port, so a client has to ask.
#pragma once

#include <cstdint>
#include <string>

#include "gateway/nfs/rpc.h"

namespace cairn::nfs {

inline constexpr uint32_t kRpcbindProgram = 100'000;
inline constexpr uint16_t kRpcbindPort = 111;
inline constexpr uint32_t kPortMapperVersion = 2;
inline constexpr uint32_t kLookUpProcedure = 3;  // GETPORT in version 2, and GETADDR later

// "192.0.2.1.8.1" for port 2049.
std::string universal_address(const Address& address);
// 0: it is empty or malformed.
uint16_t port_of_universal_address(std::string_view text);

// All programs are on `port`.
void serve_port_mapper(RpcCall& call, uint16_t port);

}  // namespace cairn::nfs
