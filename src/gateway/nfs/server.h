// Server: the NFS gateway of one reactor. NFS, MOUNT and the lock protocols share a port.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>

#include "base/metrics.h"
#include "file/client/file_client.h"
#include "gateway/nfs/export_table.h"
#include "gateway/nfs/fence.h"
#include "gateway/nfs/nlm/service.h"
#include "gateway/nfs/side_ports.h"
#include "gateway/nfs/steering.h"
#include "gateway/nfs/v3/procedures.h"
#include "gateway/nfs/v4/service.h"
#include "mem/client_memory.h"
#include "mem/zero_copy.h"
#include "reactor/listener.h"
#include "reactor/scope.h"
#include "reactor/stream.h"

namespace cairn::nfs {

class Server {
 public:
  static constexpr size_t kMaxConnections = 1024;

  // All outlive the server.
  struct Context {
    Reactor& loop;
    mem::Pool& pool;
    Registry& registry;
    Alarms& alarms;
    file::FileClient& files;
    const WallClock& wall_clock;
    const Clock& boot_clock;
    Id128 cluster;
    Duration lease_time;  // of NFSv4 clients
    v4::DelegationPolicy delegation_policy;
    uint32_t reactor = 0;  // see steering.h
    uint32_t reactors = 1;
    // An NFSv3 mount on this machine has started the kernel's lockd, which replaces the node in rpcbind. The mount
    // waits for this, since a lock that reaches lockd hangs for good.
    std::function<Task<void>()> on_local_mount{};
    nlm::ReleasePolicy release_policy = nlm::ReleasePolicy::restart;
    bool unstable_writes = true;
    mem::ZeroCopy* zero_copy = nullptr;
    GroupCache::Source cluster_groups{};
  };

  explicit Server(const Context& context);

  Task<void> accept_from(Listener* listener);
  // On one reactor of a node: opens the side ports, and watches the NFSv3 clients that hold locks.
  void start_node_services(const Address& at, bool maps_ports);
  void serve(std::unique_ptr<Stream> stream, Address peer, Address local);
  // Before stop(), while clients can still reach this node. It grants no more, and waits a short time for the returns.
  Task<void> recall_delegations() { return compounds_.recall_delegations(); }
  // Reads no more calls, and answers those in flight within `grace`.
  Task<void> stop(Duration grace);
  size_t connections() const { return scope_.running(); }

 private:
  friend class Connection;

  Task<void> run(std::unique_ptr<Stream> stream, Address peer, Address local);
  Task<void> answer(RpcCall& call);

  Context context_;
  ExportTable exports_;
  v3::Procedures procedures_;
  v4::Service compounds_;
  nlm::Service locks_;
  SidePorts side_ports_;
  Fence fence_;
  Gauge& open_connections_;
  Counter& malformed_;
  // Bytes of READs and WRITEs that run. A call may need its memory in two steps, so they must not use up the pool.
  const uint64_t memory_bytes_;
  Semaphore memory_;
  // The part of it that NFSv3 may use. Its calls may wait for a delegation, whose return needs the rest.
  Semaphore v3_memory_;
  Semaphore allowance_{context_.loop, mem::ClientMemory::allowance_of(context_.pool)};
  // Slots for what a client can make us hold before any export has admitted it: a WRITE's data, and fragments.
  Semaphore unadmitted_calls_;
  CancelSource stopping_;
  Scope scope_;
  LogGate complaints_;
};

}  // namespace cairn::nfs
