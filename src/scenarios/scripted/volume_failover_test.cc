// Stories of volumes on a cluster that random faults don't tell.
#include <fmt/core.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "block/cluster/cluster_records.h"
#include "block/gateways/gateway_numbers.h"
#include "control/windows.h"
#include "node/faults/fault_detector.h"
#include "scenarios/volumes/volume_world.h"

namespace cairn::scenarios {
namespace {

class VolumeFailover : public ::testing::Test {
 protected:
  using End = ClusterMachine::End;
  using Action = block::ReservationCommand::Action;

  VolumeFailover() {
    EXPECT_TRUE(world.wait_until_served(seconds(30)));
    EXPECT_TRUE(world.call(1, VolumeWorld::admin("create v")));
  }
  ~VolumeFailover() override { EXPECT_EQ(world.cluster.check.failure(), std::nullopt); }

  void enrol(const char* host, uint64_t key, bool persistent) {
    ASSERT_TRUE(world.call(
        2, VolumeWorld::reserve(
               "v",
               {.action = Action::register_key, .host = host, .new_key = key, .keep_through_power_loss = persistent})));
  }
  size_t registrants(uint32_t node) { return world.node(node)->volume("v")->reservations().registrants.size(); }
  void start_all() {
    for (uint32_t number = 0; number < world.size(); ++number) {
      if (world.node(number) == nullptr) world.start(number);
    }
    ASSERT_TRUE(world.wait_until_served(seconds(60)));
  }
  static Task<void> create_at(VolumeNode* manager, bool* ended) {
    (void)co_await manager->manager().create({.name = "w", .bytes = engine::kChunkBytes}, {});
    *ended = true;
  }
  // As a separate gateway would, on the client of a node.
  Result<uint16_t> take_number(uint8_t gateway) {
    ClusterMachine& machine = *world.cluster.machines.front();
    return world.cluster.sim.run(machine.loop(), &block::number_of_gateway, std::ref(machine.node().client()),
                                 Id128{{8, gateway}}, client::CallContext{}, uint16_t{2});
  }

  mem::Arena arena = *mem::Arena::create(kArenaBytes);
  RunInput input{.seed = 3, .arena = arena};
  VolumeWorld world{input, {.machines = 3, .groups = 2}};
};

TEST(FoundingNode, ItsHostsSeeAVolumeThatIsCreatedAsSoonAsItManages) {
  for (int64_t delay_ms = 10; delay_ms <= 200; delay_ms += 5) {
    mem::Arena arena = *mem::Arena::create(kArenaBytes);
    const RunInput input{.seed = 3, .arena = arena};
    VolumeWorld world(input, {.machines = 3, .groups = 2});
    // With a distant leader the manager loads slowly, and refuses a gateway that has seen its election meanwhile.
    world.stop(0, ClusterMachine::End::kill);
    ASSERT_TRUE(world.cluster.wait_for_leaders(seconds(30)));
    ClusterMachine& machine = *world.cluster.machines.front();
    for (const auto& other : world.cluster.machines)
      if (other.get() != &machine) world.cluster.net.delay(machine.address(), other->address(), milliseconds(delay_ms));
    world.start(0, VolumeNode::Hosts::connected);
    VolumeNode* const first = world.node(0);
    world.cluster.sim.run_until([first] { return first->manages(); }, seconds(30));
    ASSERT_TRUE(world.cluster.sim.run(machine.loop(), &VolumeNode::admin, first, std::string("create v")));
    EXPECT_NE(first->volume("v"), nullptr) << delay_ms << " ms";
  }
}

TEST_F(VolumeFailover, NodesKeepDistinctNumbersAndTheFirstHasNumberOne) {
  const std::vector before{world.node(0)->number(), world.node(1)->number(), world.node(2)->number()};
  EXPECT_EQ(before.front(), 1);
  EXPECT_THAT(before, ::testing::UnorderedElementsAre(1, 2, 3));
  world.stop_all(End::power_loss);
  world.start(2);
  world.start(1);
  ASSERT_TRUE(world.wait_until_served(seconds(60)));
  start_all();
  EXPECT_EQ(before, (std::vector{world.node(0)->number(), world.node(1)->number(), world.node(2)->number()}));
}

TEST_F(VolumeFailover, AnIsolatedManagerStopsWhileAChangeWaitsForTheGateways) {
  const uint32_t number = world.manager().value();
  VolumeNode* const node = world.node(number);
  bool ended = false;
  node->receive([&] { return create_at(node, &ended); });
  world.cluster.sim.run_until([&] { return node->manager().catalog().volumes.contains("w"); }, seconds(10));
  world.cluster.isolate(*world.cluster.machines[number]);
  world.cluster.sim.run_for(seconds(1));
  EXPECT_FALSE(ended);
  world.stop(number, End::stop);
  EXPECT_TRUE(ended);
  world.heal();
  start_all();
  EXPECT_TRUE(world.call(number, VolumeWorld::write("w", 0, 7)));
}

TEST_F(VolumeFailover, VolatileRegistrationSurvivesRollingRestartsButNotALossOfAllNodes) {
  enrol("host", 1, false);
  for (const End how : {End::kill, End::stop}) {
    for (uint32_t number = 0; number < world.size(); ++number) {
      world.stop(number, how);
      start_all();
      EXPECT_EQ(registrants(number), 1U);
    }
  }
  world.stop_all(End::power_loss);
  start_all();
  EXPECT_EQ(registrants(0), 0U);
}

TEST_F(VolumeFailover, HostsNeverSeeARegistrationThatALossOfAllNodesErases) {
  enrol("host", 1, false);
  world.stop_all(End::power_loss);
  world.start(0);
  world.start(1);
  const auto serves = [this](uint32_t number) { return world.node(number)->connected(); };
  ASSERT_TRUE(world.cluster.wait_until([&] { return serves(0) || serves(1); }, seconds(60)));
  EXPECT_EQ(registrants(serves(0) ? 0 : 1), 0U);
}

TEST_F(VolumeFailover, OneSurvivingNodeKeepsVolatileRegistrations) {
  enrol("host", 1, false);
  world.stop(0, End::kill);
  world.stop(1, End::kill);
  world.cluster.sim.run_for(seconds(30));
  EXPECT_FALSE(world.node(2)->connected()) << "hosts wait at a node without a quorum";
  start_all();
  EXPECT_EQ(registrants(0), 1U);
}

TEST_F(VolumeFailover, PersistentRegistrationSurvivesALossOfAllNodes) {
  enrol("host", 1, true);
  world.stop_all(End::power_loss);
  start_all();
  EXPECT_EQ(registrants(1), 1U);
}

TEST_F(VolumeFailover, HostsSeeNoChangeOfPathsButForTheDeadManagers) {
  const uint32_t victim = *world.manager();
  const VolumeNode& other = *world.node((victim + 1) % 3);
  block::Paths expected = other.paths();
  expected.remove(world.node(victim)->number());
  world.stop(victim, End::power_loss);
  ASSERT_TRUE(world.wait_until_served(seconds(30)));
  EXPECT_EQ(other.paths().gateways(), expected.gateways());
  EXPECT_EQ(other.paths().best(), expected.best());
  EXPECT_EQ(other.drops(), 0U);
}

TEST_F(VolumeFailover, WritesGoOnWhileThereIsNoManager) {
  const uint32_t victim = *world.manager();
  const uint32_t other = (victim + 1) % 3;
  world.cluster.machines[victim]->loop().freeze(seconds(30));
  const Time failed = world.cluster.sim.now();
  for (uint32_t slot = 0; slot < 4; ++slot) EXPECT_TRUE(world.call(other, VolumeWorld::write("v", slot, 1)));
  EXPECT_LT(world.cluster.sim.now() - failed, seconds(3));
  EXPECT_TRUE(world.call(other, VolumeWorld::admin("snapshot v s")));
  EXPECT_LT(world.cluster.sim.now() - failed, seconds(13));
}

TEST_F(VolumeFailover, ManagerThatWasCutOffLetsGatewaysReconnect) {
  // Long enough to close its connections, and at times too short for the election of another manager.
  for (int attempt = 0; attempt < 60; ++attempt) {
    ClusterMachine& manager = *world.cluster.machines[*world.manager()];
    world.cluster.prefer(control::kSystemGroup, manager);
    world.cluster.publish_map();
    ASSERT_TRUE(world.cluster.wait_until([&] { return manager.leads(control::kSystemGroup); }, seconds(30)));
    world.cluster.sim.run_for(milliseconds(5000 + 137 * attempt % 1000));
    const auto drops_of_others = [&] {
      return world.node((manager.number() + 1) % 3)->drops() + world.node((manager.number() + 2) % 3)->drops();
    };
    const auto before = drops_of_others();
    world.cluster.isolate(manager);
    world.cluster.sim.run_for(milliseconds(2700 + 10 * attempt));
    world.heal();
    // One gateway loses another attempt to connect.
    world.cluster.net.cut(manager.address(), world.cluster.machines[(manager.number() + 1) % 3]->address());
    world.cluster.sim.run_for(milliseconds(800));
    world.heal();
    world.cluster.sim.run_for(seconds(6));
    ASSERT_TRUE(world.wait_until_served(seconds(30)));
    ASSERT_EQ(drops_of_others(), before) << "attempt " << attempt;
  }
}

TEST_F(VolumeFailover, SnapshotWaitsForTheLeaseOfAGatewayThatOnlyTheManagerHasLost) {
  const uint32_t manager = *world.manager();
  ClusterMachine& lost = *world.cluster.machines[(manager + 1) % 3];
  ClusterMachine& third = *world.cluster.machines[(manager + 2) % 3];
  for (uint32_t group = 0; group < 2; ++group) world.cluster.prefer(engine::GroupId(group), third);
  world.cluster.publish_map();
  ASSERT_TRUE(world.cluster.wait_until([&] { return third.leads(control::kSystemGroup); }, seconds(30)));
  world.cluster.sim.run_for(seconds(5));
  ASSERT_EQ(world.manager(), manager);
  world.cluster.net.cut(world.cluster.machines[manager]->address(), lost.address());
  // It renews its lease once more, and doesn't hear of the revocation.
  world.cluster.sim.run_for(milliseconds(2000));
  lost.loop().freeze(seconds(60));
  ASSERT_TRUE(world.call(manager, VolumeWorld::admin("snapshot v s")));
  EXPECT_FALSE(world.node(lost.number())->serves());
}

TEST_F(VolumeFailover, NodeThatWakesBeforeItIsRevokedDropsWhatHostsHaveRepeatedElsewhere) {
  const uint32_t victim = *world.manager();
  const uint32_t other = (victim + 1) % 3;
  world.cluster.machines[victim]->loop().freeze(seconds(60));
  EXPECT_EQ(world.call(victim, VolumeWorld::write("v", 0, 1)).code(), Errc::closed);
  ASSERT_TRUE(world.call(other, VolumeWorld::write("v", 0, 1)));
  ASSERT_TRUE(world.call(other, VolumeWorld::write("v", 0, 2)));
  world.cluster.machines[victim]->loop().freeze({});
  world.cluster.sim.run_for(seconds(10));
  ASSERT_TRUE(world.wait_until_served(seconds(30)));
  EXPECT_EQ(world.node(victim)->drops(), 1U);
  EXPECT_EQ(*world.call(victim, VolumeWorld::read("v", 0)), 2U);
}

TEST_F(VolumeFailover, GatewayThatCannotReadTheRosterTakesNoHosts) {
  const uint32_t manager = *world.manager();
  ClusterMachine& leader = *world.cluster.machines[(manager + 1) % 3];
  const uint32_t lost = (manager + 2) % 3;
  world.cluster.prefer(control::kSystemGroup, leader);
  world.cluster.publish_map();
  ASSERT_TRUE(world.cluster.wait_until([&] { return leader.leads(control::kSystemGroup); }, seconds(30)));
  world.cluster.net.cut(leader.address(), world.cluster.machines[lost]->address());
  world.cluster.sim.run_for(seconds(30));
  EXPECT_FALSE(world.node(lost)->connected());
  EXPECT_FALSE(world.node(manager)->paths().serves(world.node(lost)->number()));
  world.heal();
  EXPECT_TRUE(world.wait_until_served(seconds(30)));
}

TEST_F(VolumeFailover, NodeWithoutANumberSaysSoAndTakesARemovedNodes) {
  const uint16_t number = world.node(2)->number();
  world.stop(2, End::stop);
  ClusterMachine& first = *world.cluster.machines.front();
  ASSERT_TRUE(world.cluster.sim.run(first.loop(), &block::forget_gateway, std::ref(first.node().client()), number,
                                    client::CallContext{}));
  ASSERT_EQ(*take_number(0), number);
  for (uint8_t gateway = 1; gateway <= block::Paths::kMostGateways - 3; ++gateway) ASSERT_TRUE(take_number(gateway));
  world.start(2);
  world.cluster.sim.run_for(seconds(10));
  ASSERT_EQ(world.node(2)->health().code(), Errc::no_space);
  EXPECT_THAT(world.node(2)->health().error().message(), ::testing::HasSubstr("limit of 255"));
  EXPECT_TRUE(world.cluster.sim.run(world.cluster.machines[2]->loop(), &VolumeNode::admin, world.node(2),
                                    std::string("snapshot v s")));

  world.cluster.map.removed_nodes.push_back(Id128{{8, 0}});
  ++world.cluster.map.epoch;
  world.cluster.publish_map();
  ASSERT_TRUE(world.wait_until_served(seconds(30)));
  EXPECT_EQ(world.node(2)->number(), number);
}

// Node 0 is the volume manager, and node 1 leads the system group.
class SlowCommits : public VolumeFailover {
 protected:
  void SetUp() override {
    world.cluster.prefer(control::kSystemGroup, leader);
    world.cluster.publish_map();
    ASSERT_TRUE(world.cluster.wait_until([&] { return leader.leads(control::kSystemGroup); }, seconds(30)));
    world.cluster.sim.run_for(seconds(5));
    ASSERT_EQ(world.manager(), 0U);
  }
  void delay_writes(bool delayed) {
    for (const auto& machine : world.cluster.machines) {
      machine->disk().faults().saturated = true;
      machine->disk().faults().writes_hang = delayed;
    }
  }
  // Calls the system group, with a timeout of one second.
  template <typename Method, typename... Arguments>
  auto call(Method method, Arguments... arguments) {
    return world.cluster.sim.run(leader.loop(), method, &leader.node().client(), control::kSystemGroup, arguments...,
                                 client::CallContext{.deadline = leader.loop().now() + seconds(1)});
  }
  uint64_t epoch() {
    const auto roster = world.cluster.sim.run(leader.loop(), &block::Roster::load, std::ref(leader.node().client()),
                                              client::CallContext{});
    return roster.value().manager.value().epoch;
  }
  static Task<void> take_snapshot(VolumeNode* node, std::shared_ptr<std::optional<Errc>> result) {
    *result = (co_await node->admin("snapshot v s")).code();
  }

  ClusterMachine& leader = *world.cluster.machines[1];
};

TEST_F(SlowCommits, LeasesOutlastAWriteThatTimedOut) {
  const uint64_t before = epoch();
  const Id128 lease{{7}};
  ASSERT_TRUE(call(&client::Client::lease_renew, lease, seconds(2)));
  delay_writes(true);
  const kv::Batch batch{.conditions = {}, .mutations = {{"unused", std::nullopt}}};
  EXPECT_FALSE(call(&client::Client::kv_batch, batch, mem::Purpose::internal));
  world.cluster.sim.run_for(milliseconds(500));
  EXPECT_FALSE(call(&client::Client::lease_renew, lease, seconds(30)));
  world.cluster.sim.run_for(seconds(2));
  delay_writes(false);
  world.cluster.sim.run_for(seconds(5));
  EXPECT_TRUE(call(&client::Client::lease_check, std::vector<Id128>(1, lease)).value().held.front());
  EXPECT_EQ(epoch(), before);
  for (uint32_t number = 0; number < world.size(); ++number) EXPECT_EQ(world.node(number)->drops(), 0U);
}

TEST_F(SlowCommits, ASnapshotWaitsForSlowDisksAndAStalledManager) {
  delay_writes(true);
  world.cluster.machines[0]->disk().faults().saturated = false;
  const auto result = std::make_shared<std::optional<Errc>>();
  world.node(2)->receive([node = world.node(2), result] { return take_snapshot(node, result); });
  world.cluster.sim.run_for(seconds(8));
  EXPECT_FALSE(result->has_value());
  delay_writes(false);
  ASSERT_TRUE(world.cluster.wait_until([&] { return result->has_value(); }, seconds(30)));
  EXPECT_EQ(*result, Errc::ok);
}

TEST_F(SlowCommits, ASnapshotOutlastsDisksThatCountAsHung) {
  for (const auto& machine : world.cluster.machines) {
    machine->node().start_device_watch();
    machine->node().faults().start();
  }
  world.cluster.sim.run_for(seconds(2));
  for (const auto& machine : world.cluster.machines) machine->disk().faults().writes_hang = true;
  const auto result = std::make_shared<std::optional<Errc>>();
  world.node(2)->receive([node = world.node(2), result] { return take_snapshot(node, result); });
  world.cluster.sim.run_for(seconds(15));
  EXPECT_FALSE(result->has_value());
  delay_writes(false);
  ASSERT_TRUE(world.cluster.wait_until([&] { return result->has_value(); }, seconds(30)));
  EXPECT_EQ(*result, Errc::ok);
}

TEST_F(SlowCommits, TheNextManagerReleasesTheReservationOfAFencedGateway) {
  const uint16_t gateway = world.node(2)->number();
  const std::string host = fmt::format("iscsi:iqn.a,i,0x1,t,{:#06x}", gateway);
  ASSERT_TRUE(world.call(2, VolumeWorld::reserve("v", {.action = Action::reserve_spc2, .host = host})));
  world.stop(2, End::kill);
  const auto is_fenced = [&] { return !world.node(0)->manager().paths().serves(gateway); };
  world.cluster.sim.run_until(is_fenced, seconds(30));
  ASSERT_TRUE(is_fenced());
  ASSERT_EQ(registrants(1), 1U);
  world.stop(0, End::kill);
  start_all();
  EXPECT_TRUE(world.cluster.wait_until([&] { return registrants(1) == 0; }, seconds(30)));
}

TEST_F(SlowCommits, OneElectionReplacesADeadManagerWhileRequestsWait) {
  const uint64_t before = epoch();
  world.stop(0, End::kill);
  delay_writes(true);
  world.cluster.sim.run_for(milliseconds(500));
  const auto result = std::make_shared<std::optional<Errc>>();
  world.node(2)->receive([node = world.node(2), result] { return take_snapshot(node, result); });
  world.cluster.sim.run_for(milliseconds(15'500));
  EXPECT_TRUE(world.node(2)->serves());
  delay_writes(false);
  ASSERT_TRUE(world.cluster.wait_until([&] { return result->has_value(); }, seconds(30)));
  EXPECT_EQ(*result, Errc::ok);
  EXPECT_EQ(epoch(), before + 1);
  EXPECT_EQ(world.node(1)->drops() + world.node(2)->drops(), 0U);
}

TEST(ManyGateways, AllNodesServeAndSurviveTheManager) {
  const uint32_t nodes = 24;
  mem::Arena arena = *mem::Arena::create((size_t{8} << 20) * (nodes + 1));
  const RunInput input{.seed = 3, .arena = arena};
  VolumeWorld world{input, {.machines = nodes, .groups = 2, .data_bytes = uint64_t{8} << 20}};
  ASSERT_TRUE(world.wait_until_served(seconds(60)));
  ASSERT_TRUE(world.call(nodes - 1, VolumeWorld::admin("create v")));

  ASSERT_EQ(world.manager(), 0U);
  world.stop(0, ClusterMachine::End::kill);
  ASSERT_TRUE(world.wait_until_served(seconds(60)));
  ASSERT_TRUE(world.call(nodes - 1, VolumeWorld::admin("snapshot v s")));
  for (uint32_t number = 1; number < nodes; ++number) {
    ASSERT_EQ(world.call(number, VolumeWorld::read("v", 0)).value_or(UINT64_MAX), number - 1);
    ASSERT_TRUE(world.call(number, VolumeWorld::write("v", 0, number)));
  }
  EXPECT_EQ(world.cluster.check.failure(), std::nullopt);
}

TEST(VolumePaths, FollowTheLeaderThroughARebalanceAndAFailover) {
  mem::Arena arena = *mem::Arena::create(kArenaBytes);
  const RunInput input{.seed = 3, .arena = arena};
  VolumeWorld world{input, {.machines = 3, .groups = 2}};
  ASSERT_TRUE(world.wait_until_served(seconds(30)));
  ASSERT_TRUE(world.call(1, VolumeWorld::admin("create v 1")));
  const auto window = world.node(1)->volume("v")->window();
  ASSERT_TRUE(window);
  const engine::GroupId group =
      control::groups_of_window(world.cluster.map, {}, static_cast<engine::Window>(*window)).front();
  const auto is_preferred_leader = [&](uint32_t leader) {
    if (world.cluster.leader_of(group) != world.cluster.machines[leader].get()) return false;
    for (uint32_t number = 0; number < world.size(); ++number) {
      const VolumeNode* node = world.node(number);
      if (node != nullptr &&
          node->paths().current_group({}, window) != block::Paths::kGroups + world.node(leader)->number())
        return false;
    }
    return true;
  };
  for (const uint32_t leader : {2U, 0U}) {
    world.cluster.prefer(group, *world.cluster.machines[leader]);
    world.cluster.publish_map();
    ASSERT_TRUE(world.cluster.wait_until([&] { return is_preferred_leader(leader); }, seconds(40)));
  }
  world.stop(0, ClusterMachine::End::power_loss);  // the first manager, too
  ASSERT_TRUE(world.cluster.wait_until([&] { return is_preferred_leader(1) || is_preferred_leader(2); }, seconds(40)));
  world.start(0);
  ASSERT_TRUE(world.wait_until_served(seconds(60)));
  EXPECT_TRUE(world.cluster.wait_until([&] { return is_preferred_leader(0); }, seconds(40)));
}

}  // namespace
}  // namespace cairn::scenarios
