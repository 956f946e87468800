// StorageNode: what one reactor of a node holds and serves, from the shards up to the object store, without anything of
// the operating system: it takes a Loop, devices, stores and connectors. So the simulator runs whole nodes of it.
//
//    objects() ──► client ──► own server, in-process ────────┐
//                     └─────► Connectors: other poll groups  ▼
//    connections from outside ──────────────────► server ──► groups ──► shards
//
//   StorageNode node(context, options);           // registers metrics: before the loop runs
//   CO_TRY(co_await node.open(std::move(seats)));  // now server() may get connections
//   node.start_background();                       // when the other reactors of this node are open, too
//   ...
//   co_await node.close_clients();                 // on all reactors that stop together, before ...
//   co_await node.close(deadline);
#pragma once

#include <functional>
#include <memory>
#include <vector>

#include "base/alarms.h"
#include "base/metrics.h"
#include "base/status.h"
#include "base/time.h"
#include "client/srpc_client.h"
#include "control/cluster_map.h"
#include "engine/block_device.h"
#include "engine/memory_budget.h"
#include "engine/shard.h"
#include "engine/unit_loan.h"
#include "erasure/service.h"
#include "file/client/file_client.h"
#include "file/leader/service.h"
#include "kv/ordered_store.h"
#include "mem/pool.h"
#include "node/faults/device_watch.h"
#include "node/faults/repair_watch.h"
#include "object/janitor.h"
#include "object/store.h"
#include "reactor/cancel.h"
#include "reactor/loop.h"
#include "reactor/task.h"
#include "replica/audit_service.h"
#include "replica/copying_reactors.h"
#include "replica/group_host.h"
#include "replica/peer_repair.h"
#include "replica/raft_service.h"
#include "replica/service.h"
#include "srpc/server.h"

namespace cairn::node {

class FaultDetector;

class StorageNode {
 public:
  // All outlive the node.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    const WallClock& wall_clock;
    client::SrpcClient::Connectors& connectors;  // to every poll group but this one
    const Clock* clock = nullptr;                // for leader leases: see replica::Peers::Context
    CacheBudget* file_cache = nullptr;
  };
  struct Options {
    Id128 node;  // in the map
    Id128 life;  // of this process
    uint16_t poll_group = 0;
    control::ClusterMap map;
    engine::ShardOptions shard;  // its memory limits are for all shards of the reactor together
    // What its server asks clients for, and its client proves. null: nothing. Outlives the node.
    const srpc::KeyRing* keys = nullptr;
    raft::PlantedBug bug = raft::PlantedBug::none;  // set by the simulator alone
    std::optional<uid_t> owner{};                   // see srpc::ServerOptions
    uint32_t fragment_bytes = erasure::kFragmentBytes;
    std::optional<uint64_t> change_log_bytes{};            // see replica::Peers::Context
    replica::CopyingReactors* copying_reactors = nullptr;  // see replica::CopyRate
  };
  // A shard of this reactor with its own part of a store. Both outlive the node.
  struct Seat {
    engine::ShardExtent extent;
    engine::BlockDevice& device;
    kv::OrderedStore& store;
    Registry* registry = nullptr;      // where the shard counts; null: with the node
    engine::UnitLoan* loan = nullptr;  // null: its device never gets a metadata store
  };

  StorageNode(const Context& context, Options options);
  StorageNode(const StorageNode&) = delete;
  StorageNode& operator=(const StorageNode&) = delete;
  // Closed before.
  ~StorageNode();

  // Opens the shards and recovers their groups. For each device at the start, and for those that come later. After an
  // error, the closes give back what was opened. With `broken`, a shard that can't be opened because of what is on the
  // device is noted there, and its groups answer with the reason.
  Task<Result<void>> open(std::vector<Seat> seats, std::vector<Error>* broken = nullptr);
  // A shard of a missing device that would be this reactor's.
  struct EmptySeat {
    uint32_t shard = 0;  // on its device
    kv::OrderedStore* store = nullptr;
  };
  // Their groups answer with `why`, until leave(). With `keys_complete` the stores have every key, and keys can be
  // read.
  Task<void> stand_in(Id128 device, std::vector<EmptySeat> seats, bool keys_complete, Error why);
  // Removes what is left of deleted and unfinished objects, and rebuilds fragments, for the groups of this reactor.
  void start_background();
  // Lifecycle rules, expiry and event delivery, likewise.
  void start_bucket_worker(object::BucketWorker::Options options);
  // What is left to do in the file systems that this reactor leads, likewise.
  void start_file_worker() { file_service_.start(); }
  // Notices devices that stall, and reports unconfirmed repairs.
  void start_device_watch() { watching_.spawn(&StorageNode::watch_devices, this); }
  DeviceWatch& device_watch() { return device_watch_; }
  // By the fault detector, which visits the reactors in turn. When its visits stop, another reactor hangs. Leases and
  // maps no longer arrive then, so this one demotes itself.
  void set_demoted(bool demoted);
  bool is_visit_overdue() const;
  // Of poll group 0 only.
  FaultDetector& faults() { return *faults_; }
  // See client::SrpcClient::set_key_copy.
  void set_key_copy(kv::OrderedStore& store) { client_.set_key_copy(store); }
  // A newer cluster map: says which of the groups here are served from now on, and where others are.
  void set_map(control::ClusterMap map);
  // Called at the end of each set_map().
  void on_map(std::function<void(const control::ClusterMap&)> listener) { on_map_ = std::move(listener); }
  // Closes its shards, and the groups that the map still has there.
  Task<void> leave(Id128 device);
  // Copies of groups that are under way end with an error, and no new ones begin.
  void stop_moves() { stopping_.cancel(Errc::closed); }
  CancelToken stopping() { return stopping_; }

  // Before a stop: other replicas take over the groups that this reactor leads. From `until` on, no call here waits for
  // a quorum any more.
  Task<void> hand_over(Time until) { return host_.hand_over(until); }
  // Ends the object store's background work and the client.
  Task<void> close_clients();
  // Answers what is under way until `deadline`, closes the groups, and makes a last checkpoint of each shard.
  Task<void> close(Time deadline);

  Loop& loop() { return context_.loop; }
  Alarms& alarms() { return alarms_; }
  const engine::IndexQuota* index_quota() const { return options_.shard.index_quota; }
  mem::Pool& pool() { return context_.pool; }
  client::Client& client() { return client_; }
  // To every poll group, this one included.
  replica::Connectors& connectors() { return routes_; }
  object::ObjectStore& objects() { return objects_; }
  file::FileClient& files() { return files_; }
  object::Janitor& janitor() { return janitor_; }
  srpc::Server& server() { return server_; }
  replica::GroupHost& groups() { return host_; }
  erasure::Stripes& stripes() { return stripes_; }
  erasure::FragmentClient& fragment_client() { return stripes_.fragments(); }
  const erasure::Rebuilder& rebuilder() { return fragments_.rebuilder(); }
  erasure::ParityScrub& parity_scrub() { return fragments_.parity_scrub(); }
  replica::OldClients& old_clients() { return service_.old_clients(); }
  void set_room_forecast(std::function<bool(engine::GroupId)> forecast) {
    service_.set_room_forecast(std::move(forecast));
  }
  struct OwnShard {
    Id128 device;
    uint32_t number = 0;  // on its device
    std::unique_ptr<engine::Shard> shard;
    const engine::UnitLoan* loan = nullptr;

    // With what it has lent to the metadata store as part of its reserve. Placement needs a size that doesn't depend on
    // which groups are there, or it would move a group with many keys back and forth.
    engine::SpaceUsage usage() const;
  };
  const std::vector<OwnShard>& shards() const { return shards_; }
  // The shard's, or timed_out while its device hangs.
  Result<void> health_of(const OwnShard& own) const;

 private:
  // In-process to the own poll group, elsewhere by what the node was given.
  class Routes final : public client::SrpcClient::Connectors {
   public:
    Routes(StorageNode& node, Connectors& elsewhere) : node_(node), elsewhere_(elsewhere) {}
    std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;
    std::unique_ptr<srpc::Connector> make_shared(const control::NodeEntry& node, replica::Traffic traffic,
                                                 srpc::ChannelOptions& options) override;
    Id128 own_node() const override { return node_.options_.node; }

   private:
    StorageNode& node_;
    Connectors& elsewhere_;
  };

  Task<void> watch_devices();

  Context context_;
  Options options_;
  Alarms alarms_{context_.loop};
  CancelSource stopping_;
  engine::MemoryBudget budget_{{options_.shard.cache_bytes, options_.shard.dirty_bytes, options_.shard.map_bytes}};
  std::vector<OwnShard> shards_;
  Routes routes_;
  replica::GroupHost host_;
  replica::Service service_;
  replica::RaftService raft_service_;
  replica::UnconfirmedRepairs unconfirmed_{host_, alarms_};
  replica::PeerRepair repair_;
  replica::AuditService audits_{host_, unconfirmed_};
  srpc::Server server_;
  client::SrpcClient client_;
  erasure::Stripes stripes_;
  erasure::Service fragments_;
  object::Store objects_;
  object::Janitor janitor_;
  file::Service file_service_;
  file::FileClient files_;
  std::function<void(const control::ClusterMap&)> on_map_;
  DeviceWatch device_watch_;
  RepairWatch repair_watch_{host_, unconfirmed_, client_, alarms_};
  std::optional<uint32_t> samples_since_visit_;  // not a time, since the whole process may pause
  std::unique_ptr<FaultDetector> faults_;
  Scope watching_{context_.loop};
};

}  // namespace cairn::node
