// ReplicaWorld: machines that have the replicas of some groups, and one with clients, on a simulated network. Each has
// a reactor, a disk, a store and memory of its own; all that is above them is what runs in a node.
#pragma once

#include <memory>
#include <vector>

#include "base/metrics.h"
#include "client/srpc_client.h"
#include "control/cluster_map.h"
#include "engine/shard.h"
#include "kv/memory_store.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "replica/audit_service.h"
#include "replica/catch_ups.h"
#include "replica/group_host.h"
#include "replica/peer_repair.h"
#include "replica/raft_service.h"
#include "replica/service.h"
#include "scenarios/scenario.h"
#include "sim/check.h"
#include "sim/net.h"
#include "sim/sim_disk.h"
#include "sim/simulator.h"
#include "srpc/server.h"

namespace cairn::scenarios {

class ReplicaWorld;

// Ways from one machine to the others.
class SimConnectors final : public replica::Connectors {
 public:
  SimConnectors(Net& net, Net::Node own, uint16_t poll_group = 0) : net_(net), own_(own), poll_group_(poll_group) {}
  std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;

 private:
  Net& net_;
  Net::Node own_;
  uint16_t poll_group_;
};

// One machine, through crashes and restarts.
class SimMachine {
 public:
  SimMachine(ReplicaWorld& world, uint32_t number, std::span<std::byte> memory);
  ~SimMachine();

  void start();
  // In order, or as the kernel ends a process, or with the power.
  enum class End : uint8_t { stop, kill, power_loss };
  void stop(End how);
  bool running() const { return host_ != nullptr; }
  // Another disk, with nothing on it; the map must say so. Not while it runs.
  void replace_disk();
  // Flips a bit in so many pages of payload.
  uint32_t spoil_payload(uint32_t pages);
  replica::CopyStatus copies() const { return host_->copies(); }
  // Its own map is the world's from now on.
  void take_map();

  replica::Group& group(engine::GroupId id) { return *host_->own(id); }
  bool leads(engine::GroupId id) const {
    const replica::Group* group = running() ? host_->own(id) : nullptr;
    return group != nullptr && group->raft() != nullptr && group->raft()->leads();
  }
  engine::Shard& shard() { return *shard_; }
  srpc::Server& server() { return *server_; }
  kv::MemoryStore& store() { return *store_; }
  SimDisk& disk() { return *disk_; }
  SimLoop& loop() { return loop_; }
  mem::Pool& pool() { return pool_; }
  Net::Node node() const { return node_; }
  engine::ShardExtent extent() const;

  static Id128 node_id(uint32_t number) { return Id128{{1, static_cast<uint8_t>(number)}}; }
  // Of its present disk.
  Id128 device() const { return device_id(number_, disks_); }
  static Id128 device_id(uint32_t number, uint32_t disk = 1) {
    return Id128{{2, static_cast<uint8_t>(number), static_cast<uint8_t>(disk)}};
  }

 private:
  engine::Shard::Context context() { return {loop_, *registry_, pool_, *disk_, *store_}; }
  Task<Result<void>> open();
  Task<void> close(Time deadline);

  ReplicaWorld& world_;
  const uint32_t number_;
  SimLoop loop_;
  Registry pool_registry_;
  mem::Pool pool_;
  uint32_t disks_ = 0;  // it has had
  std::unique_ptr<SimDisk> disk_;
  std::unique_ptr<kv::MemoryStore> store_;
  Scope scope_;
  const Net::Node node_;
  SimConnectors connectors_;
  std::unique_ptr<Registry> registry_;  // of one life
  std::unique_ptr<engine::Shard> shard_;
  std::unique_ptr<replica::GroupHost> host_;
  Alarms alarms_{loop_};
  std::unique_ptr<replica::UnconfirmedRepairs> unconfirmed_;
  std::unique_ptr<replica::PeerRepair> repair_;
  std::unique_ptr<replica::AuditService> audits_;
  std::unique_ptr<replica::Service> service_;
  std::unique_ptr<replica::RaftService> raft_service_;
  std::unique_ptr<srpc::Server> server_;
};

class ReplicaWorld {
 public:
  struct Sizes {
    uint32_t machines = 3;
    uint32_t groups = 2;
    uint64_t data_bytes = uint64_t{24} << 20;  // for which each machine's disk has room
    uint32_t others = 0;                       // parts of the memory that are left to others
  };

  explicit ReplicaWorld(const RunInput& run_input) : ReplicaWorld(run_input, Sizes()) {}
  ReplicaWorld(const RunInput& run_input, Sizes world_sizes);
  ~ReplicaWorld();

  // All of them, and waits until somebody leads each group.
  void start();
  void stop();
  bool wait_for_leaders(Duration limit);
  // Of a machine that doesn't run: it comes back with nothing, and its groups get new members in place of those it had.
  void replace_disk(SimMachine& machine);
  // Everybody gets `map` as it is now.
  void publish_map();
  // 0-based; none: nobody leads now, or several think so.
  SimMachine* leader_of(engine::GroupId group);

  // Machines, then the client, then others.
  std::span<std::byte> memory_of(uint32_t part) const;
  client::SrpcClient& client() { return *client_; }
  mem::Pool& client_pool() { return client_pool_; }
  SimLoop& client_loop() { return client_loop_; }

  const RunInput& input;
  const Sizes sizes;
  Simulator sim;
  SeededRng rng;
  Check check;
  Coverage coverage;
  Net net{sim};
  control::ClusterMap map;
  std::vector<std::unique_ptr<SimMachine>> machines;

 private:
  SimLoop client_loop_{sim};
  Registry client_registry_;
  mem::Pool client_pool_;
  Scope client_scope_;
  std::unique_ptr<SimConnectors> client_connectors_;
  std::unique_ptr<client::SrpcClient> client_;
};

}  // namespace cairn::scenarios
