// The system group's replicas when a node with a coded pool on its devices grows into a cluster.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/advice.h"
#include "cluster/testing/model_cluster.h"
#include "cluster/tolerance.h"

namespace cairn::cluster {
namespace {

class SystemGroupTest : public testing::Test {
 protected:
  void SetUp() override {
    model_.copies_locally = true;
    for (int i = 1; i < 6; ++i) model_.add_device(0);
    model_.map.pools.front().domain = control::FailureDomain::device;
    model_.settle();
    const PoolRule rule{.domain = control::FailureDomain::device, .code = control::ErasureCode{4, 2}};
    ASSERT_EQ(model_.apply(create_pool(model_.survey(), "ec", rule)), Errc::ok);
    model_.settle();
    ASSERT_EQ(entry().replicas.size(), 5U);
    model_.map.pools.front().domain = control::FailureDomain::node;
  }
  void join(uint32_t devices) {
    const auto node = static_cast<uint32_t>(model_.map.nodes.size());
    model_.add_node();
    for (uint32_t i = 1; i < devices; ++i) model_.add_device(node);
    model_.settle();
  }
  const control::GroupEntry& entry() const { return model_.map.groups.front(); }
  uint32_t failures_of(const std::string& name) const {
    const auto pool = control::find_pool(model_.map, name);
    return pool ? tolerance_of(control::Topology(model_.map), assess(model_.survey()), *pool, {}).failures : 0;
  }
  control::DeviceEntry& holder_on_first_node() {
    return *std::ranges::find_if(model_.map.devices, [this](const control::DeviceEntry& device) {
      return std::ranges::count(entry().replicas, device.id, &control::ReplicaEntry::device) > 0;
    });
  }
  void expect_full_protection() const {
    EXPECT_EQ(entry().replicas.size(), 5U);
    EXPECT_EQ(failures_of("ec"), 2U);       // devices
    EXPECT_EQ(failures_of("default"), 1U);  // nodes
  }

  ModelCluster model_{4, 3};
};

TEST_F(SystemGroupTest, SurvivesTwoDevicesOrOneNode) {
  join(2);
  join(2);
  expect_full_protection();
  EXPECT_THAT(protection_advice(model_.map), testing::Each(testing::Not(testing::HasSubstr("pool set default"))));
  model_.failed[holder_on_first_node().id] = seconds(600);
  model_.settle();
  expect_full_protection();
}

TEST_F(SystemGroupTest, HasOneReplicaOnEachNodeUntilThereAreEnoughDevices) {
  join(1);
  join(1);
  EXPECT_EQ(entry().replicas.size(), 3U);
  EXPECT_EQ(failures_of("default"), 1U);
  model_.add_device(1);
  model_.settle();
  expect_full_protection();
}

TEST_F(SystemGroupTest, NoNodeMayFailWhileOneMayGetTwoOfFourVotes) {
  join(1);
  join(1);
  model_.copies_finish = false;
  model_.add_device(1);
  model_.settle();
  ASSERT_EQ(entry().replicas.size(), 5U);
  EXPECT_EQ(failures_of("default"), 0U);
}

TEST_F(SystemGroupTest, ADrainGivesNoNodeAThirdVote) {
  join(2);
  join(1);
  control::DeviceEntry& holder = holder_on_first_node();
  holder.draining = true;
  const Id128 drained = holder.id;
  model_.copies_finish = false;
  model_.settle();
  ASSERT_EQ(entry().replicas.size(), 6U);
  EXPECT_EQ(sides_of_voter_swap(model_.map, control::kSystemGroup, assess(model_.survey()).front()).size(), 2U);
  model_.copies_finish = true;
  model_.settle();
  EXPECT_EQ(model_.replicas_on(drained), 0U);
  expect_full_protection();
}

}  // namespace
}  // namespace cairn::cluster
