// Part: one reactor of a node, with what every service builds on: its thread, memory, metrics, SRPC transports and
// StorageNode. It knows no service.
//
// Invariant: once its worker has started, only that thread uses it. Others may use worker(), index() and registry().
#pragma once

#include <cstdint>
#include <memory>
#include <span>
#include <vector>

#include "base/boot_clock.h"
#include "base/metrics.h"
#include "base/rng.h"
#include "engine/index_quota.h"
#include "kv/rocks_store.h"
#include "mem/home_mail.h"
#include "mem/pool.h"
#include "mem/zero_copy.h"
#include "node/config/settings.h"
#include "node/devices/reactor_devices.h"
#include "node/directory/data_directory.h"
#include "node/machine/resources.h"
#include "node/network/srpc_transports.h"
#include "node/storage_node.h"
#include "reactor/offload.h"
#include "reactor/worker.h"
#include "remote/curl_factory.h"
#include "replica/copying_reactors.h"
#include "srpc/key_ring.h"

namespace cairn::node {

class Part {
 public:
  // What all parts of a node share; outlives them.
  struct Shared {
    const NodeSettings& settings;
    const Resources& resources;
    const DataDirectory& directory;
    const control::ClusterMap& map;
    const kv::RocksStore& store;
    OffloadPool& helpers;
    const mem::Arena& arena;
    const srpc::rdma::Rails& rails;
    srpc::rdma::ConnectionManager& connection_manager;
    const WallClock& wall_clock;
    CacheBudget& file_cache;
    engine::IndexQuota& index_quota;
    replica::CopyingReactors& copying_reactors;
    remote::TransferPool& remote_transfers;
    Id128 life;  // of this process
  };

  // On the main thread.
  static Result<std::unique_ptr<Part>> create(const Shared& shared, uint32_t index, std::span<std::byte> memory);

  uint32_t index() const { return index_; }
  Worker& worker() { return worker_; }
  Reactor& reactor() { return worker_.reactor(); }
  mem::Pool& pool() { return pool_; }
  mem::HomeMail& home_mail() { return home_mail_; }
  mem::ZeroCopy& zero_copy() { return zero_copy_; }
  Registry& registry() { return *registry_; }
  Rng& rng() { return *rng_; }
  const Clock& lease_clock() const { return lease_clock_; }
  const srpc::KeyRing& keys() const { return keys_; }
  SrpcTransports& transports() { return transports_; }
  remote::ClientFactory& remotes() { return *remotes_; }
  StorageNode& storage() { return storage_; }
  ReactorDevices& devices() { return devices_; }

  // The node has become part of a cluster: SRPC authenticates from now on, and lets nodes ask to join. It also
  // encrypts, if the map says so.
  void require_keys();
  // From the next connection on.
  void replace_keys(std::vector<srpc::SharedKey> keys);

 private:
  Part(const Shared& shared, uint32_t index, std::span<std::byte> memory, std::unique_ptr<SystemRng> rng,
       std::unique_ptr<Registry> registry, std::unique_ptr<Reactor> reactor);

  const uint32_t index_;
  std::unique_ptr<SystemRng> rng_;
  std::unique_ptr<Registry> registry_;
  Worker worker_;
  std::unique_ptr<remote::ClientFactory> remotes_;
  mem::Pool pool_;
  mem::HomeMail home_mail_;
  mem::ZeroCopy zero_copy_;
  ReactorDevices devices_;  // outlives the shards of storage_
  // Of this reactor, so that it could be changed here.
  srpc::KeyRing keys_;
  SrpcTransports transports_;
  BootClock lease_clock_;
  Registry key_copy_registry_;                  // read by nobody
  std::unique_ptr<kv::OrderedStore> key_copy_;  // of the data directory's store, only to flush it
  StorageNode storage_;
};

}  // namespace cairn::node
