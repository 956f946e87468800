// Several gateways to the same volumes.
#include <gtest/gtest.h>

#include "gateway/iscsi/testing/initiator.h"

namespace cairn::iscsi {
namespace {

using testing::Initiator;
using testing::Rig;

TEST(IscsiPaths, DiscoveryShowsTheOtherGateways) {
  Rig rig;
  block::Paths paths(block::Gateway{.number = 1, .iscsi = "10.0.0.1:3260"});
  paths.add({.number = 3, .iscsi = "10.0.0.3:3260"});
  rig.exports.set_paths(paths);
  Initiator initiator(rig);
  const auto targets = initiator.discover();
  ASSERT_TRUE(targets);
  EXPECT_EQ(targets->data,
            Initiator::text({{"TargetName", std::string(testing::kTarget)}, {"TargetAddress", "10.0.0.3:3260,3"}}));
}

TEST(IscsiPaths, DiscoveryAddsALeaderBeyondTheTargetsGateways) {
  Rig rig;
  block::Paths paths;
  for (uint16_t number = 1; number <= 40; ++number) paths.add({.number = number, .iscsi = "10.0.0.3:3260"});
  uint16_t leader = 40;
  while (paths.of_target("disks", 1).serves(leader)) --leader;
  paths.set_leaders(block::WindowLeaders({{0, leader}, {9, 1}}));
  rig.exports.set_paths(paths);
  const std::string portal = ":3260," + std::to_string(leader);
  EXPECT_FALSE(Initiator(rig).discover().value().data.contains(portal));
  rig.volumes[0]->make_narrow(7);
  EXPECT_TRUE(Initiator(rig).discover().value().data.contains(portal));
}

TEST(IscsiPaths, AGatewayWithoutItsNodeSendsInitiatorsAway) {
  Rig rig;
  Initiator initiator(rig);
  ASSERT_TRUE(initiator.login());
  rig.exports.set_paths(block::Paths());
  EXPECT_EQ(initiator.next(), std::nullopt);
  Initiator early(rig);
  EXPECT_EQ(early.login(), std::nullopt);
  rig.exports.set_paths(block::Paths(block::Gateway{.number = 1}));
  Initiator again(rig);
  EXPECT_TRUE(again.login());
}

}  // namespace
}  // namespace cairn::iscsi
