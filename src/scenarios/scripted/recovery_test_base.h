// The fixture for tests of rollbacks, recoveries and the copies that they drop.
#pragma once

#include <algorithm>

#include "scenarios/cluster/cluster_recovery.h"
#include "scenarios/cluster/cluster_test_base.h"
#include "upgrade/formats.h"

namespace cairn::scenarios {

using GroupLoss = cluster::GroupRecovery::Loss;

struct RecoveryTest : ClusterTestBase {
  explicit RecoveryTest(uint32_t machines = 3, uint32_t replicas = 3, uint32_t groups = 1)
      : ClusterTestBase({.machines = machines,
                         .groups = groups,
                         .replicas = replicas,
                         .format = upgrade::kLatestFormat,
                         .witnesses = true}) {}

  void wait(int count = 4) { world.sim.run_for(seconds(count)); }
  // The value, or the error's name.
  std::string get(const std::string& key) {
    const auto value = call(&client::Client::kv_get, kGroup, key);
    return value ? value->value_or("absent") : std::string(errc_name(value.code()));
  }
  void expect_level() {
    ASSERT_TRUE(world.wait_until([this] { return world.replicas_are_level(); }, seconds(30))) << world.describe();
    EXPECT_EQ(world.difference_of_replicas(kGroup), std::nullopt);
  }
  static bool has_alarm(ClusterMachine& machine, std::string_view code) {
    return std::ranges::count(machine.node().alarms().list(), code, &Alarm::code) > 0;
  }
  ClusterMachine::Snapshot snapshot_of(ClusterMachine& machine) {
    machine.stop(End::kill);
    ClusterMachine::Snapshot snapshot = machine.snapshot();
    machine.start();
    wait();
    return snapshot;
  }
  std::vector<GroupLoss> recover(const cluster::RecoveryRequest& request = {}) {
    wait();
    const cluster::RecoveryPlan plan = recover_groups(world, request).value();
    EXPECT_TRUE(world.wait_until([this] { return finish_recoveries(world); }, seconds(30))) << world.describe();
    world.gateway().set_map(world.map);
    std::vector<GroupLoss> losses(plan.groups.size());
    std::ranges::transform(plan.groups, losses.begin(), &cluster::GroupRecovery::loss);
    return losses;
  }
  // Chunk 1 is 'n' on B, which is off, and 'o' on A and C. A knows that C has gone back only if it `saw` C go on.
  void lose_a_write(bool saw) {
    make_leader(a);
    ASSERT_TRUE(write(1, 'o'));
    if (!saw) a.stop(End::power_loss);
    const ClusterMachine::Snapshot snapshot = snapshot_of(c);
    ASSERT_TRUE(write(2, 'x'));
    wait();
    a.stop(End::power_loss);
    wait();
    ASSERT_TRUE(write(1, 'n'));
    wait(2);
    world.kill_all();
    c.revert(snapshot);
    c.start();
    a.start();
    wait(10);
  }
  void expect_b_to_diverge() {
    b.start();
    wait(15);
    EXPECT_TRUE(std::ranges::any_of(world.machines, [](auto& one) { return has_alarm(*one, "replica_diverged"); }))
        << world.describe();
    EXPECT_TRUE(recover().empty()) << "it needs a decision";
  }

  ClusterMachine& a = machine(0);
  ClusterMachine& b = machine(1);
  ClusterMachine& c = machine(2);
};

}  // namespace cairn::scenarios
