// ClusterMachine: one machine of the cluster scenario through all its incarnations: a StorageNode for each reactor,
// with one or more drives, a clock and a stored cluster map of its own.
//
// The reactors have their own memory and reach each other through SRPC. They share one SimLoop, because a disk and its
// metadata store complete on one loop, so they also pause together.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "cluster/clock/quorum_clock.h"
#include "cluster/recovery/witness.h"
#include "kv/memory_store.h"
#include "kv/prefix_store.h"
#include "mem/arena.h"
#include "node/storage_node.h"
#include "reactor/scope.h"
#include "replica/copying_reactors.h"
#include "scenarios/replica/replica_world.h"

namespace cairn::scenarios {

class ClusterWorld;

// A disk with its shards, and its metadata store.
struct SimDrive {
  Id128 id;
  std::unique_ptr<SimDisk> disk;
  std::unique_ptr<kv::MemoryStore> store;
  bool attached = true;
  uint32_t shards = 1;
  std::vector<std::unique_ptr<kv::PrefixStore>> views{};  // by shard; a single shard has the whole store

  engine::ShardExtent extent(uint32_t shard = 0) const;
  kv::OrderedStore& store_of(uint32_t shard) const;
};

struct SimReactor {
  SimReactor(SimLoop& loop, uint16_t number, std::span<std::byte> memory)
      : poll_group(number), pool(loop, pool_registry, memory, memory.size() / 3, memory.size() / 6) {}
  client::SrpcClient& client() const { return static_cast<client::SrpcClient&>(node->client()); }

  const uint16_t poll_group;
  Registry pool_registry;
  mem::Pool pool;
  std::unique_ptr<SimConnectors> connectors;
  // Of one incarnation.
  std::unique_ptr<Registry> registry;
  std::unique_ptr<node::StorageNode> node;
};

class ClusterMachine final : private cluster::Witness::Node {
 public:
  ClusterMachine(ClusterWorld& world, uint32_t number, std::span<std::byte> memory);
  ClusterMachine(const ClusterMachine&) = delete;
  ClusterMachine& operator=(const ClusterMachine&) = delete;
  ~ClusterMachine();

  // With the map that it has stored. Without its disk, the node stands in for it as cairnd does.
  enum class Disk : uint8_t { present, missing };
  void start(Disk disk = Disk::present);
  // In order, or as the kernel ends a process, or with the power.
  enum class End : uint8_t { stop, kill, power_loss };
  void stop(End how);
  // stop() in two steps, so that several machines can die at one instant.
  void begin_stop(End how);
  void finish_stop();
  bool running() const { return reactors_.front().node != nullptr; }
  // Stores the map, and applies it if the node runs.
  void give_map(const control::ClusterMap& map);
  const control::ClusterMap& map() const override { return map_; }
  // Empty disks under new ids replace all that it has. Not while it runs.
  void replace_disk(uint64_t data_bytes);
  // The other calls about a disk mean the first of these.
  std::deque<SimDrive>& drives() { return drives_; }
  void clear_disk_faults();
  // Formatted, and not attached.
  SimDrive& add_drive(uint64_t data_bytes);
  // Also while it runs, if it has one reactor. A drive loses its power when it is detached, and counts as missing while
  // the map has it.
  void attach(SimDrive& drive);
  void detach(SimDrive& drive);
  // Makes it a new node, without drives. Not while it runs.
  void reinstall();
  // Not while it runs. The map must be told.
  void change_address();
  // All that a machine with one drive has stored. Neither is for a machine that runs.
  struct Snapshot {
    std::vector<std::byte> disk{};
    std::vector<kv::Mutation> store{};
    control::ClusterMap map{};
    std::string marks{};
  };
  Snapshot snapshot() const;
  void revert(const Snapshot& snapshot);
  // What its witness has stored.
  cluster::JournalMarks marks() const {
    return cluster::JournalMarks::decode(marks_).value_or(cluster::JournalMarks());
  }
  // Of the clock that leases go by.
  void set_drift(int64_t ppm) { clock_.ppm = ppm; }
  const Clock& lease_clock() const { return clock_; }

  void set_calendar_error(Duration error) { system_calendar_.error = error; }
  cluster::QuorumClock& calendar() { return *calendar_; }
  kv::MemoryStore& store() { return *drives_.front().store; }
  // The other calls about a reactor mean the first of these.
  std::deque<SimReactor>& reactors() { return reactors_; }
  node::StorageNode& node() { return *reactors_.front().node; }
  client::SrpcClient& client() { return reactors_.front().client(); }
  // Of all reactors. Empty unless it runs.
  std::vector<const node::StorageNode::OwnShard*> shards() const;
  // Where a new member of the group goes.
  control::ReplicaEntry place_for(engine::GroupId group, uint32_t member) const;
  // Null: it doesn't run, or no reactor has a replica of the group.
  replica::Group* replica_of(engine::GroupId group) const;
  // Null: it doesn't run, or has no replica of the group that takes part in Raft.
  replica::RaftLog* log(engine::GroupId group) const;
  bool leads(engine::GroupId group) const { return log(group) != nullptr && log(group)->leads(); }
  engine::Shard& shard() { return *shards().front()->shard; }
  // For the node's own clients: cancelled and joined when it stops.
  Scope& users() { return *users_; }
  SimDisk& disk() { return *drives_.front().disk; }
  SimLoop& loop() { return loop_; }
  mem::Pool& pool() { return reactors_.front().pool; }
  Registry& registry() { return *reactors_.front().registry; }
  Net::Node address() const { return address_; }
  uint32_t number() const { return number_; }
  Id128 id() const { return Id128{{1, static_cast<uint8_t>(number_), installations_}}; }
  Id128 device() const { return drives_.front().id; }

 private:
  // Far from the loop's time, as CLOCK_BOOTTIME is after a suspend: code that mixes the two up fails.
  struct DriftingClock final : Clock {
    explicit DriftingClock(const Clock& true_clock) : truth(true_clock) {}
    Time now() const override {
      return truth.now() + seconds(100'000) + nanoseconds(truth.now().ns / 1000 * ppm / 1000);
    }

    const Clock& truth;
    int64_t ppm = 0;
  };

  struct SystemCalendar final : WallClock {
    explicit SystemCalendar(const ClusterWorld& its_world) : world(its_world) {}
    int64_t unix_ns() const override;

    const ClusterWorld& world;
    Duration error{};
  };

  void join_network();
  void stop_listening();
  std::unique_ptr<SimDisk> make_disk(uint64_t size_bytes);
  std::vector<uint32_t> shards_of(const SimDrive& drive, const SimReactor& reactor) const;
  // Runs the step on all reactors at once.
  Task<void> on_reactors(std::function<Task<void>(SimReactor&)> step);
  Task<void> open(Disk disk);
  Task<void> open_drive(SimDrive* drive, SimReactor* reactor);
  Task<void> open_without_drive(SimDrive* drive, SimReactor* reactor);
  Task<void> stand_in_for(Id128 device);
  Task<void> close();
  Task<void> visit_hosts(std::function<void(replica::GroupHost&)> visit) override;
  Task<Result<void>> store_marks(std::string bytes) override;

  ClusterWorld& world_;
  const uint32_t number_;
  SimLoop loop_;
  DriftingClock clock_{loop_};
  SystemCalendar system_calendar_{world_};
  std::optional<mem::Arena> arena_;  // for all reactors but the first
  replica::CopyingReactors copying_reactors_;
  std::deque<SimReactor> reactors_;
  Scope scope_;
  Net::Node address_ = 0;
  uint32_t disks_ = 0;  // it has had
  uint8_t installations_ = 0;
  std::deque<SimDrive> drives_;
  std::deque<kv::MemoryStore> empty_stores_;  // of missing drives
  control::ClusterMap map_;
  End end_ = End::stop;
  std::string marks_;
  // Of one incarnation.
  std::unique_ptr<cluster::QuorumClock> calendar_;
  std::unique_ptr<Scope> users_;
  std::unique_ptr<cluster::Witness> witness_;  // null: the world has none
};

}  // namespace cairn::scenarios
