// ClusterWorld: storage nodes on a simulated network, a gateway that is only a client, and the cluster map, which
// changes as the controller changes it and reaches each of them when the scenario says so.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "scenarios/cluster/cluster_machine.h"
#include "scenarios/cluster/machine_shape.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

class ClusterWorld {
 public:
  struct Shape {
    uint32_t machines = 3;
    uint32_t groups = 1;
    // Group g begins on machines g, g + 1, ... 0: all groups begin on machine 0, as those of a single node.
    uint32_t replicas = 3;
    uint64_t data_bytes = uint64_t{24} << 20;  // for which each shard has room
    Duration checkpoint_interval = milliseconds(500);
    uint32_t format = upgrade::kPreviousFormat;
    bool witnesses = false;      // each machine runs a cluster::Witness, which rollbacks and recoveries need
    bool quorum_clocks = false;  // services go by ClusterMachine::calendar(), which the scenario must update
    uint32_t fragment_bytes = engine::kUnitBytes;
    MachineShape machine{};
  };

  ClusterWorld(const RunInput& run_input, const Shape& world_shape);
  ClusterWorld(const ClusterWorld&) = delete;
  ClusterWorld& operator=(const ClusterWorld&) = delete;
  ~ClusterWorld();

  // Those that don't run.
  void start();
  void kill_all();
  // Null: nobody leads now. Of several that think so, the one with the latest term.
  ClusterMachine* leader_of(engine::GroupId group) const;
  bool wait_for_leaders(Duration limit);
  template <typename Condition>
  bool wait_until(Condition condition, Duration limit) {
    // Looking after every event would cost more than the events.
    for (const Time end = sim.now() + limit; check.ok() && !condition(); sim.run_for(milliseconds(10))) {
      if (sim.now() >= end) return false;
    }
    return check.ok();
  }
  void isolate(const ClusterMachine& machine);  // from the other machines, not from the gateway
  void heal();
  // One of a machine's reactors or drives. It draws no number if there is no choice.
  auto& any_of(auto& parts) { return parts[parts.size() == 1 ? 0 : rng.below(parts.size())]; }
  // Adds the machine's drives to `map`, in its current epoch.
  void add_devices(ClusterMachine& machine);
  // Counts the cluster format that `map` has at the end of a run, and how it got there.
  void count_formats();

  // Each of these makes a new epoch of `map`, which nobody has yet. Members are given by their machines.
  void add_replica(engine::GroupId group, const ClusterMachine& machine);
  void mark_leaving(engine::GroupId group, const ClusterMachine& machine);
  void prefer(engine::GroupId group, const ClusterMachine& machine);
  // False: the controller would not split it now. `cut`: the child's first hash; by default the middle.
  bool split(engine::GroupId group, std::optional<uint32_t> cut = {});
  // The group is the parent or the child of a split whose child has had no leader yet. Its members must stay.
  bool is_in_split(engine::GroupId group);
  // Those leaving that a leader has committed a membership without. False: there were none.
  bool drop_departed();
  // Everybody gets `map` as it is now.
  void publish_map();
  // 0: the map has no replica of the group on the machine, or only a single one.
  uint32_t member_of(engine::GroupId group, const ClusterMachine& machine) const;
  // The group's leader has committed the membership that the map asks for.
  bool has_members_of_map(engine::GroupId group) const;
  // Every replica of the map has applied all of its leader's log.
  bool replicas_are_level() const;
  // None: all replicas that the map has of the group hold the same chunks and keys.
  std::optional<std::string> difference_of_replicas(engine::GroupId group);
  // For people: where each replica is.
  std::string describe() const;

  client::SrpcClient& gateway() { return *gateway_; }
  mem::Pool& gateway_pool() { return gateway_pool_; }
  SimLoop& gateway_loop() { return gateway_loop_; }
  replica::Connectors& gateway_connectors() { return *gateway_connectors_; }
  Net::Node gateway_address() const { return gateway_address_; }
  const WallClock& wall_clock() const { return wall_clock_; }
  // Only the calendar: timers and leases don't notice.
  void advance_calendar(Duration time) { wall_clock_.skipped_ns += time.ns; }

  const RunInput& input;
  const Shape shape;
  Simulator sim;
  SeededRng rng;
  Check check;
  Coverage coverage;
  Net net{sim};
  control::ClusterMap map;
  std::vector<std::unique_ptr<ClusterMachine>> machines;
  std::set<Id128> gateway_suspects;
  bool may_be_full = false;                                    // workloads repeat what is refused for lack of space
  bool file_worker = false;                                    // as the next
  std::optional<object::BucketWorker::Options> bucket_worker;  // for machines that start from now on
  std::function<remote::ClientFactory*(ClusterMachine&)> replication_remotes;  // for their bucket workers
  std::function<bool(engine::GroupId)> room_forecast;                          // likewise

 private:
  struct Calendar final : WallClock {
    explicit Calendar(const Clock& true_clock) : clock(true_clock) {}
    int64_t unix_ns() const override { return 1'800'000'000'000'000'000 + skipped_ns + clock.now().ns; }
    const Clock& clock;
    int64_t skipped_ns = 0;
  };

  std::span<std::byte> memory_of(uint32_t part) const;
  void make_first_map();
  control::GroupEntry& edit(engine::GroupId group);

  std::set<engine::GroupId> leaderless_children_;
  Calendar wall_clock_{sim};
  SimLoop gateway_loop_{sim};
  Registry gateway_registry_;
  mem::Pool gateway_pool_;
  Scope gateway_scope_;
  Net::Node gateway_address_ = 0;
  std::unique_ptr<SimConnectors> gateway_connectors_;
  std::unique_ptr<client::SrpcClient> gateway_;
};

}  // namespace cairn::scenarios
