#include "node/file/nfs_port.h"

#include "base/log.h"
#include "gateway/nfs/steering.h"
#include "node/ports.h"

namespace cairn::node {

Result<void> NfsPort::take(const NodeSettings& settings) {
  if (settings.nfs_server == "off") return {};
  Result<HeldPort> held = take_port(settings, Service::nfs);
  if (held) {
    port_ = *std::move(held);
  } else if (held.code() == Errc::busy && !settings.ports_nfs) {
    LOG(warn, "this node serves no NFS: {}", held.error().message());
  } else {
    return held.error();
  }
  return {};
}

Result<void> NfsPort::announce(const NodeSettings& settings, uint32_t reactors) {
  if (!address().valid()) return {};
  TRY(nfs::steer_connections(address(), reactors));
  if (settings.nfs_rpcbind_socket.empty()) return {};
  const Result<void> added = rpcbind_.add(settings.nfs_rpcbind_socket, address());
  if (added) {
    LOG(info, "nfs: registered with rpcbind");
  } else if (added.code() != Errc::not_found) {
    LOG(warn, "nfs: not registered with rpcbind: {}; clients must name the port", added.error().message());
  }
  return {};
}

}  // namespace cairn::node
