// AutoTls: TLS where a connection leaves the machine, or where the server insists on it. Only plain connections are
// upgraded to RDMA, which is not encrypted.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "reactor/address.h"
#include "srpc/key_ring.h"
#include "srpc/tcp/tcp_poll_group.h"

namespace cairn::srpc::tcp {

// Shared by the listener and the connectors of one reactor. A change applies from the next connection on.
struct AutoTls {
  bool accepted = false;              // The listener serves clients that begin with TLS. Its server must have keys.
  bool required = false;              // Connections from and to other machines never use plain TCP.
  std::set<std::string> insisting{};  // The addresses of the servers that have refused plain TCP.
};

// For the two ends of a connection.
bool is_same_machine(Address local, const Address& peer);

// The poll group has a TlsContext. It outlives the connector, as do `keys` and `tls`.
class AutoTlsConnector final : public Connector {
 public:
  AutoTlsConnector(TcpPollGroup& group, const KeyRing& keys, AutoTls& tls, Address to);

  Task<Result<std::unique_ptr<Endpoint>>> connect(CancelToken token) override;
  bool retry_after(CloseReason refusal) override;
  const std::string& address() const override { return address_; }

 private:
  TcpPollGroup& group_;
  const KeyRing& keys_;
  AutoTls& tls_;
  Address to_;
  std::string address_;
  std::shared_ptr<rdma::UpgradeHistory> history_;  // null: no upgrades
  bool used_tls_ = false;                          // in the last attempt
};

}  // namespace cairn::srpc::tcp
