// FloatingAddresses: the node's AddressKeeper, on this machine's interfaces. On reactor 0.
#pragma once

#include <map>
#include <string>

#include "file/floating/address_keeper.h"
#include "node/storage_node.h"
#include "reactor/offload.h"

namespace cairn::node {

class FloatingAddresses final : private file::AddressNetwork {
 public:
  // All outlive it. `nfs`: where the node listens.
  FloatingAddresses(Reactor& reactor, StorageNode& storage, const WallClock& wall_clock, Id128 node,
                    const Address& nfs);

  void start() { keeper_.start(); }
  Task<void> stop() { return keeper_.stop(); }
  // Errors are meant for people.
  Task<Result<void>> check(Address address) override;

 private:
  Task<Result<void>> hold(Address address, Time until) override;
  Task<void> drop(Address address) override;
  Task<void> announce(Address address, std::vector<file::NotedConnection> connections) override;
  Task<std::vector<file::NotedConnection>> connections_to(Address address) override;

  Result<void> check_against_cluster(const Address& address) const;

  Reactor& reactor_;
  StorageNode& storage_;
  const Address nfs_;
  std::map<std::string, uint32_t> interfaces_;  // by address, as last checked
  // Of its own, since a renewal must not wait behind the metadata store.
  OffloadPool thread_{"cairn-address", 1};
  file::AddressKeeper keeper_;
};

}  // namespace cairn::node
