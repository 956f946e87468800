// Process: a node on this machine, from the data directory to the last listener, and back.
//
//   start   lock the data directory ─► take the ports ─► store ─► devices: find, make, format ─► cluster map ─► a Part
//           for each reactor ─► services are constructed ─► threads run ─► services start ─► ready file
//   stop    ready file gone ─► services drain, stop and close ─► threads end ─► store closed
#pragma once

#include <atomic>
#include <future>
#include <memory>
#include <optional>
#include <vector>

#include "base/rng.h"
#include "base/status.h"
#include "base/time.h"
#include "cluster/clock/quorum_clock.h"
#include "control/map_store.h"
#include "engine/index_quota.h"
#include "kv/rocks_store.h"
#include "mem/arena.h"
#include "node/cluster/enrolment.h"
#include "node/config/command_line.h"
#include "node/devices/device_setup.h"
#include "node/devices/hung_disks.h"
#include "node/network/node_ports.h"
#include "node/process/setup_reactor.h"
#include "node/process/start_progress.h"
#include "node/services/node_context.h"
#include "node/services/service_list.h"
#include "node/store/directory_recovery.h"
#include "node/web/first_access_key.h"
#include "node/web/web_front.h"
#include "reactor/offload.h"
#include "reactor/stop_signals.h"
#include "remote/curl_factory.h"
#include "replica/copying_reactors.h"
#include "upgrade/migration.h"

namespace cairn::node {

class ClusterAgent;

class Process {
 public:
  // `signals` outlives the process.
  Process(CommandLine line, StopSignals& signals);
  Process(const Process&) = delete;
  Process& operator=(const Process&) = delete;
  // Stopped, or never started.
  ~Process();

  // Returns when everything listens and the ready file is written. After an error, stop() takes down what came up.
  Result<void> start();
  void stop();

 private:
  // All that comes before the reactors exist.
  Result<void> prepare();
  // Store, devices and cluster map, on a reactor of their own.
  Result<void> set_up();
  Result<void> open_directory_store();
  DeviceSetup device_setup(SetupReactor& setup, uint64_t map_epoch);
  Result<void> set_up_devices(SetupReactor& setup, control::MapStore& maps, kv::OrderedStore& control);
  // process_stores.cc
  // Refuses a map of an old format unless this node may migrate. Writes nothing.
  Result<control::ClusterMap> accept_map(upgrade::RaisedMap read);
  Result<std::optional<FoundNode>> find_on_devices();
  // Of a node that has been used. `stored` becomes the devices' map if the data directory is new or out of date.
  Result<void> find_own_devices(SetupReactor& setup, kv::OrderedStore& control,
                                std::optional<control::ClusterMap>& stored);
  Result<void> set_up_device_stores(SetupReactor& setup, kv::OrderedStore& control, bool first_start);
  NodeRecord node_record() const;
  Result<void> set_up_map(Worker& worker, control::MapStore& maps, std::optional<control::ClusterMap> stored);
  // Of all devices, missing ones included.
  uint32_t shard_count() const;
  Result<void> make_parts();
  // process_services.cc
  void add_services(ServiceList& services, const NodeContext& node);
  Result<void> announce(bool access_key_valid);

  // For what a worker brings; see waiting.h.
  template <typename T>
  T wait_for(std::future<T> future);

  CommandLine line_;  // with the settings that follow from the cluster
  StopSignals& signals_;
  Machine machine_;
  SystemRng rng_;
  SystemWallClock system_clock_;
  BootClock boot_clock_;
  cluster::QuorumClock wall_clock_{system_clock_, boot_clock_};
  SystemClock clock_;
  Time started_;
  StartProgress progress_{take_notify_socket(), started_};
  HungDisks hung_disks_;

  // In the order in which they come up; destroyed in the opposite one.
  std::optional<DataDirectory> directory_;
  Enrolment enrolment_{line_};
  NodePorts ports_;
  std::unique_ptr<WebFront::Shared> web_;
  OwnDevices devices_;                          // outlive the parts; DeviceSet changes the list
  std::vector<MissingDevice> missing_devices_;  // at the start
  control::ClusterMap map_;                     // at the start
  std::optional<uint32_t> migrates_from_;       // the format of the stored map, if it is an old one
  uint64_t incarnation_ = 0;
  Resources resources_;
  std::optional<CacheBudget> file_cache_;
  std::optional<engine::IndexQuota> index_quota_;
  replica::CopyingReactors copying_reactors_;
  remote::TransferPool remote_transfers_;
  std::optional<OffloadPool> helpers_;
  std::unique_ptr<kv::RocksStore> store_;
  std::optional<Platform> platform_;
  std::optional<Part::Shared> shared_;
  std::unique_ptr<Parts> parts_;
  std::optional<NodeContext> context_;
  std::optional<ServiceList> services_;
  const FirstAccessKey* access_key_ = nullptr;  // one of them
  const ClusterAgent* agent_ = nullptr;         // another
  Endpoints endpoints_;
  std::atomic<bool> serving_{false};  // read by reactor 0
};

}  // namespace cairn::node
