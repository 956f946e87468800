// SidePorts: what NFSv3's locks need beside NFS's TCP port, on one reactor of a node. That is the same port for UDP,
// and port 111 if the machine has no rpcbind.
#pragma once

#include <cstdint>
#include <memory>

#include "gateway/nfs/datagram.h"
#include "gateway/nfs/nlm/service.h"
#include "reactor/listener.h"
#include "reactor/scope.h"
#include "reactor/stream.h"

namespace cairn::nfs {

class SidePorts {
 public:
  SidePorts(Reactor& reactor, nlm::Service& locks) : reactor_(reactor), locks_(locks), scope_(reactor) {}

  // NFS works without them, so a failure is only logged.
  void open(const Address& nfs, bool maps_ports);
  Task<void> stop() { return scope_.close(); }

 private:
  Result<void> open_udp(const Address& at);
  Result<void> open_port_mapper(Address at);
  Task<void> receive_all(std::shared_ptr<DatagramSocket> socket);
  Task<void> answer_datagram(std::shared_ptr<DatagramSocket> socket, Datagram datagram);
  Task<void> accept_from(Listener listener);
  Task<void> serve_connection(Socket socket);
  // With its record mark. Empty: there is no reply.
  Task<std::string> answer(Datagram message);

  Reactor& reactor_;
  nlm::Service& locks_;
  uint16_t nfs_port_ = 0;
  size_t connections_ = 0;
  Scope scope_;
};

}  // namespace cairn::nfs
