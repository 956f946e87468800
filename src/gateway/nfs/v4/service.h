// Service: serves the calls of NFS versions 4.1 and 4.2 on one reactor.
#pragma once

#include <array>
#include <utility>

#include "base/metrics.h"
#include "gateway/nfs/v4/compound.h"

namespace cairn::nfs::v4 {

class Service {
 public:
  // All outlive the service.
  struct Context {
    file::FileClient& files;
    mem::Pool& pool;
    ExportTable& exports;
    Registry& registry;
    const WallClock& wall_clock;
    const Clock& boot_clock;
    Id128 cluster;
    Duration lease_time;
    DelegationPolicy delegation_policy;
  };

  explicit Service(const Context& context);

  // Leaves the reply in the call.
  Task<void> serve(RpcCall& call);
  Task<void> recall_delegations();
  // When no call is in flight any more.
  Task<void> stop() { return shared_.clients.stop(); }
  void abandon_clients_of(const Host& server) { shared_.clients.abandon_clients_of(server); }

 private:
  class Exchange;

  Shared shared_;
  std::array<Counter*, std::to_underlying(Opcode::removexattr) + 1> operations_{};  // null: not supported
  Counter& failures_;
};

}  // namespace cairn::nfs::v4
