// Part: one reactor of a node, with its devices and its StorageNode, on which every service builds. It knows no
// service.
#pragma once

#include <memory>
#include <vector>

#include "base/boot_clock.h"
#include "engine/index_quota.h"
#include "kv/rocks_store.h"
#include "node/devices/reactor_devices.h"
#include "node/directory/data_directory.h"
#include "node/machine/resources.h"
#include "node/reactors/part_base.h"
#include "node/storage_node.h"
#include "reactor/offload.h"
#include "remote/curl_factory.h"
#include "replica/copying_reactors.h"
#include "srpc/key_ring.h"

namespace cairn::node {

class Part final : public PartBase {
 public:
  // What all parts of a node share; outlives them.
  struct Shared {
    const Platform& platform;
    const Resources& resources;
    const DataDirectory& directory;
    const control::ClusterMap& map;
    const kv::RocksStore& store;
    OffloadPool& helpers;
    const WallClock& wall_clock;
    CacheBudget& file_cache;
    engine::IndexQuota& index_quota;
    replica::CopyingReactors& copying_reactors;
    remote::TransferPool& remote_transfers;
    Id128 life;  // of this process
  };

  // On the main thread.
  Part(const Shared& shared, Core core);

  const Clock& lease_clock() const { return lease_clock_; }
  srpc::KeyRing& keys() { return *key_ring(); }
  remote::ClientFactory& remotes() { return *remotes_; }
  StorageNode& storage() { return storage_; }
  ReactorDevices& devices() { return devices_; }

  // The node has become part of a cluster: SRPC authenticates from now on, and lets nodes ask to join. It also
  // encrypts, if the map says so.
  void require_keys();
  // Closes the plain connections from other machines once the map requires TLS.
  void follow_encryption();
  // From the next connection on.
  void replace_keys(std::vector<srpc::SharedKey> keys);

 private:
  std::unique_ptr<remote::ClientFactory> remotes_;
  ReactorDevices devices_;  // outlives the shards of storage_
  BootClock lease_clock_;
  Registry key_copy_registry_;                  // read by nobody
  std::unique_ptr<kv::OrderedStore> key_copy_;  // of the data directory's store, only to flush it
  StorageNode storage_;
};

}  // namespace cairn::node
