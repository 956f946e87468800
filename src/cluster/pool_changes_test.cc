// Pools in the model cluster: what is refused, and where the planner takes the replicas after a change.
#include "cluster/pool_changes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/rng.h"
#include "cluster/bucket_indexes.h"
#include "cluster/health.h"
#include "cluster/pool_undo.h"
#include "cluster/testing/model_cluster.h"

namespace cairn::cluster {
namespace {

using control::FailureDomain;

ModelCluster pooled_cluster(uint32_t nodes, uint32_t groups = 32, uint32_t replicas = 3) {
  ModelCluster model = cluster_of(nodes, groups, replicas);
  model.pool_bytes = 64 * kMiB;
  model.settle();
  model.copies = 0;
  model.copied_bytes = 0;
  return model;
}

Errc set_rack(ModelCluster& model, uint32_t node, const std::string& rack) {
  return model.apply(label_node(model.survey(), "n" + std::to_string(node), {.rack = rack}));
}

Errc set_rule(ModelCluster& model, const PoolRule& rule, const std::string& pool = "default") {
  return model.apply(change_pool(model.survey(), pool, rule));
}

// Node n is in rack n modulo 3.
ModelCluster three_racks(uint32_t nodes) {
  ModelCluster model = pooled_cluster(nodes);
  for (uint32_t node = 0; node < nodes; ++node)
    EXPECT_EQ(set_rack(model, node, "r" + std::to_string(node % 3)), Errc::ok);
  EXPECT_EQ(set_rule(model, {.domain = FailureDomain::rack}), Errc::ok);
  model.settle();
  return model;
}

// Straight from the map, without the planner's own index.
void expect_rules_met(const ModelCluster& model) {
  for (const control::GroupEntry& group : model.map.groups) {
    const control::PoolEntry& pool = model.map.pools[group.pool.value];
    std::set<std::string> domains;
    for (const control::ReplicaEntry& place : group.replicas) {
      const control::DeviceEntry& device = *model.map.find_device(place.device);
      domains.insert(label_of(*model.map.find_node(device.node), pool.domain));
      if (!pool.device_class.empty()) EXPECT_EQ(device.device_class, pool.device_class);
    }
    EXPECT_FALSE(domains.contains(""));
    EXPECT_EQ(domains.size(), model.map.replicas_of(group.pool));
    EXPECT_EQ(group.replicas.size(), domains.size());
  }
  EXPECT_TRUE(health_of(model.survey()).settled);
}

// Of one pool on equal nodes: to 5 %, or one group.
void expect_shares_even(const ModelCluster& model) {
  std::map<Id128, double> held;
  std::map<Id128, double> led;
  double largest = 0;
  for (uint32_t number = 0; number < model.map.group_count(); ++number) {
    const double share = share_of(model.map, engine::GroupId(number));
    largest = std::max(largest, share * 1.001);
    for (const auto& place : model.map.groups[number].replicas) held[model.map.locate(place)->node] += share;
    led[model.map.locate(engine::GroupId(number))->node] += share;
  }
  const double mean = 1.0 / static_cast<double>(model.map.nodes.size());
  for (const control::NodeEntry& node : model.map.nodes) {
    EXPECT_NEAR(held[node.id], mean * model.map.replicas, std::max(largest, 0.05 * mean * model.map.replicas));
    EXPECT_NEAR(led[node.id], mean, std::max(largest, 0.05 * mean));
  }
}

TEST(Pools, TheReplicaCountGoesUpAndDownWithoutNeedlessCopies) {
  ModelCluster model = pooled_cluster(5);
  ASSERT_EQ(set_rule(model, {.replicas = 4}), Errc::ok);
  model.settle();
  expect_rules_met(model);
  expect_shares_even(model);
  EXPECT_LE(model.copied_bytes, model.pool_bytes * 11 / 10);
  model.copied_bytes = 0;
  ASSERT_EQ(set_rule(model, {.replicas = 2}), Errc::ok);
  model.settle();
  expect_rules_met(model);
  expect_shares_even(model);
  EXPECT_LE(model.copied_bytes, model.pool_bytes / 5);
  EXPECT_GE(model.fewest_working, 2U);
}

TEST(Pools, AChangeOfTheDefaultPoolLeavesTheOthers) {
  ModelCluster model = pooled_cluster(3);
  ASSERT_EQ(model.apply(create_pool(model.survey(), "other", {})), Errc::ok);
  model.map.pools[1].replicas = 0;  // as if created before the cluster was formed
  ASSERT_EQ(set_rule(model, {.replicas = 2}), Errc::ok);
  EXPECT_EQ(model.map.replicas, 2U);
  EXPECT_EQ(model.map.replicas_of(control::PoolId(1)), 3U);
}

TEST(Pools, ReplicasFollowTheRacks) {
  ModelCluster model = three_racks(6);
  expect_rules_met(model);
  expect_shares_even(model);
  ASSERT_EQ(set_rack(model, 3, "r1"), Errc::ok);
  model.settle();
  expect_rules_met(model);
  EXPECT_EQ(model.replicas_on(ModelCluster::node_id(0)), model.map.group_count());
}

TEST(Pools, NoRackHasAQuorumOfEtcd) {
  ModelCluster model = pooled_cluster(9);
  for (uint32_t node = 0; node < 9; ++node) ASSERT_EQ(set_rack(model, node, "r" + std::to_string(node / 3)), Errc::ok);
  ASSERT_EQ(set_rule(model, {.domain = FailureDomain::rack}), Errc::ok);
  model.settle();
  std::map<std::string, int> members;
  for (const control::NodeEntry& node : model.map.nodes) members[node.rack] += node.runs_etcd ? 1 : 0;
  EXPECT_EQ(model.etcd_members(), 5U);
  for (const auto& [rack, count] : members) EXPECT_LE(count, 2) << rack;
}

TEST(Pools, ALostRackIsNotRebuiltInTheOthers) {
  ModelCluster model = three_racks(6);
  model.copies = 0;
  model.down = {{ModelCluster::node_id(0), seconds(3600)}, {ModelCluster::node_id(3), seconds(3600)}};
  model.settle();
  EXPECT_EQ(model.copies, 0U);
  EXPECT_EQ(health_of(model.survey()).unavailable_groups, 0U);
  model.down.erase(ModelCluster::node_id(3));
  model.settle();
  EXPECT_EQ(model.replicas_on(ModelCluster::node_id(3)), model.map.group_count());
}

TEST(Pools, ANodeWithoutARackGetsNothingAndIsReported) {
  ModelCluster model = three_racks(3);
  model.add_node();
  model.settle();
  EXPECT_EQ(model.replicas_on(ModelCluster::node_id(3)), 0U);
  EXPECT_EQ(health_of(model.survey()).problems.at(0).code, "node_unlabelled");
}

TEST(Pools, StayOnTheirClassAndMoveWithIt) {
  ModelCluster model = pooled_cluster(3);
  for (uint32_t node = 0; node < 3; ++node) {
    ASSERT_EQ(model.apply(label_device(model.survey(), model.map.devices[node].id, "hdd")), Errc::ok);
    EXPECT_EQ(create_pool(model.survey(), "fast", {.device_class = "ssd"}).code(), Errc::condition_failed);
    const Id128 added = model.add_device(node);
    ASSERT_EQ(model.apply(label_device(model.survey(), added, "ssd")), Errc::ok);
  }
  ASSERT_EQ(model.apply(create_pool(model.survey(), "fast", {.device_class = "ssd"})), Errc::ok);
  ASSERT_EQ(set_rule(model, {.device_class = "hdd"}), Errc::ok);
  model.settle();
  expect_rules_met(model);
  EXPECT_EQ(label_device(model.survey(), model.map.devices[3].id, "hdd").code(), Errc::condition_failed);
  EXPECT_EQ(check_device_drain(model.survey(), model.map.devices[3].id).code(), Errc::condition_failed);
  ASSERT_EQ(set_rule(model, {.device_class = "hdd"}, "fast"), Errc::ok);
  model.settle();
  expect_rules_met(model);
  EXPECT_GE(model.fewest_working, 2U);
}

TEST(Pools, WhatCannotBeMetIsRefusedWithTheReason) {
  ModelCluster model = pooled_cluster(4);
  const auto refusal = [&](const PoolRule& rule) {
    const auto change = change_pool(model.survey(), "default", rule);
    return change ? std::string() : std::string(change.error().message());
  };
  using testing::HasSubstr;
  EXPECT_THAT(refusal({.replicas = 5}), HasSubstr("needs 5 nodes with a working device, and has only 4"));
  EXPECT_THAT(refusal({.replicas = 8}), HasSubstr("from 1 to 7"));
  EXPECT_THAT(refusal({.device_class = "ssd"}), HasSubstr("of class 'ssd', and has none"));
  EXPECT_THAT(refusal({.device_class = "a b"}), HasSubstr("not a valid device class"));
  EXPECT_THAT(refusal({.domain = FailureDomain::zone}), HasSubstr("has no zone"));
  for (uint32_t node = 0; node < 4; ++node) ASSERT_EQ(set_rack(model, node, node < 2 ? "a" : "b"), Errc::ok);
  EXPECT_THAT(refusal({.domain = FailureDomain::rack}),
              HasSubstr("needs 3 racks with a working device, and has only 2"));
  model.pool_bytes = 2 * kGiB;
  EXPECT_THAT(refusal({.replicas = 4}), HasSubstr("would have to copy 2.00 GiB"));
  EXPECT_EQ(refusal({.replicas = 2, .domain = FailureDomain::rack}), "");
  EXPECT_EQ(create_pool(model.survey(), "default", {}).code(), Errc::already_exists);
  EXPECT_EQ(change_pool(model.survey(), "other", {.replicas = 2}).code(), Errc::not_found);
  model = three_racks(4);
  EXPECT_EQ(set_rack(model, 1, "r0"), Errc::condition_failed);
  EXPECT_EQ(check_departure(model.survey(), ModelCluster::node_id(1), Departure::drain).code(), Errc::condition_failed);
  EXPECT_EQ(check_departure(model.survey(), ModelCluster::node_id(0), Departure::drain).code(), Errc::ok);
}

TEST(Pools, ANewNodeReceivesItsShareOfUnequalGroups) {
  for (const uint32_t shards : {1U, 2U, 4U, 8U}) {
    for (const uint32_t splits : {16U, 37U}) {
      SCOPED_TRACE(testing::Message() << shards << " shards, " << splits << " splits");
      ModelCluster model(64, 3, shards);
      model.pool_bytes = 512 * kMiB;
      for (uint32_t group = 0; group < splits; ++group) model.split(group);
      model.add_node(shards);
      model.add_node(shards);
      model.settle();
      for (const uint64_t nodes : {4U, 5U}) {
        model.copied_bytes = 0;
        model.add_node(shards);
        model.settle();
        EXPECT_LE(model.copied_bytes, 3 * model.pool_bytes / nodes * 11 / 10) << nodes;
        expect_shares_even(model);
      }
    }
  }
}

TEST(Pools, AnySequenceOfAcceptedChangesIsMet) {
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(seed);
    SeededRng rng(seed);
    ModelCluster model = three_racks(3 + static_cast<uint32_t>(rng.below(2)));
    for (int event = 0; event < 10; ++event) {
      const auto node = static_cast<uint32_t>(rng.below(model.map.nodes.size()));
      const std::string pool = model.map.pools[rng.below(model.map.pools.size())].name;
      const PoolRule rule{.replicas = 2 + rng.below(3),
                          .domain = rng.below(2) == 0 ? FailureDomain::node : FailureDomain::rack,
                          .device_class = rng.chance(1, 3) ? "ssd" : ""};
      const uint64_t kind = rng.below(6);
      if (kind == 0) model.add_node(1 + static_cast<uint32_t>(rng.below(2)), (1 + rng.below(2)) * kGiB);
      if (kind == 1) (void)set_rack(model, node, "r" + std::to_string(rng.below(4)));
      if (kind == 2) (void)set_rule(model, rule, pool);
      if (kind == 3) (void)model.apply(create_pool(model.survey(), "p" + std::to_string(rng.below(2)), rule));
      if (kind >= 4) {
        const Id128 device = model.add_device(node, 1);
        (void)model.apply(label_device(model.survey(), device, "ssd"));
      }
      for (uint64_t steps = rng.below(4); steps > 0; --steps) model.step();
    }
    model.settle();
    expect_rules_met(model);
  }
}

TEST(PoolRemoval, NoGroupOfASuspectNodeIsGivenUp) {
  ModelCluster model = pooled_cluster(3);
  ASSERT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1})), Errc::ok);
  model.settle();
  Survey survey = model.survey();
  survey.nodes.at(ModelCluster::node_id(2)) = {.state = NodeState::suspect};
  EXPECT_EQ(remove_pool(survey, "scratch").code(), Errc::busy);
  survey.nodes.at(ModelCluster::node_id(2)).state = NodeState::down;
  EXPECT_TRUE(remove_pool(survey, "scratch"));
}

TEST(PoolRemoval, ABucketThatIsLeftBehindIsUnhealthy) {
  control::ClusterMap map;
  map.pools.resize(2);
  BucketIndexes listed;
  listed[control::PoolId(1)].insert(control::kDefaultPool);
  for (const bool removed : {false, true}) {
    map.pools[1].removed = removed;
    Health health;
    health.healthy = true;
    explain_removed_pools(map, listed, health);
    EXPECT_EQ(health.healthy, !removed);
  }
}

TEST(PoolRemoval, CanBeUndoneUntilAnotherPoolTakesItsGroups) {
  ModelCluster model = pooled_cluster(3, 4);
  ASSERT_EQ(model.apply(create_pool(model.survey(), "scratch", {.replicas = 1, .for_new_buckets = true})), Errc::ok);
  model.settle();
  const control::ClusterMap before = model.map;
  const MapChange undo = undo_pool_removal(before, before.bucket_pool);
  ASSERT_EQ(model.apply(remove_pool(model.survey(), "scratch")), Errc::ok);
  control::ClusterMap map = model.map;
  ASSERT_TRUE(undo(map));
  EXPECT_TRUE(map.pools == before.pools);
  EXPECT_TRUE(map.bucket_pool == before.bucket_pool);

  ASSERT_EQ(model.apply(create_pool(model.survey(), "other", {.replicas = 1})), Errc::ok);
  EXPECT_EQ(undo(model.map).code(), Errc::condition_failed);
}

}  // namespace
}  // namespace cairn::cluster
