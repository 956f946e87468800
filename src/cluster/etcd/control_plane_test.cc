// Against a real etcd on loopback.
#include "cluster/etcd/control_plane.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <filesystem>

#include "cluster/etcd/program.h"
#include "reactor/held_port.h"
#include "upgrade/formats.h"
#include "upgrade/testing/old_maps.h"

namespace cairn::cluster {
namespace {

class ControlPlaneTest : public ::testing::Test {
 protected:
  void SetUp() override {
    const auto program = find_etcd("etcd");
    if (!program) GTEST_SKIP() << program.error().message();
    directory_ = ::testing::TempDir() + "cairn-etcd-XXXXXX";
    ASSERT_NE(::mkdtemp(directory_.data()), nullptr);
    options_ = {.cluster = {{1}},
                .node = {{2}},
                .host = "127.0.0.1",
                .directory = directory_,
                .program = program->path,
                .authority = make_authority().value()};
    plane_ = ControlPlane::create(options_).value();
  }
  void TearDown() override {
    plane_.reset();
    if (!directory_.empty()) std::filesystem::remove_all(directory_);
  }

  void found(uint32_t groups, uint32_t format = upgrade::kLatestFormat) {
    control::NodeEntry node{.id = options_.node, .name = "node", .address = "127.0.0.1:1", .runs_etcd = true};
    {
      const HeldPort client = HeldPort::take(Address::loopback(0)).value();
      const HeldPort peer = HeldPort::take(Address::loopback(0)).value();
      node.etcd_client = client.address().to_string();
      node.etcd_peer = peer.address().to_string();
    }
    first_ =
        control::make_single_node_map(options_.cluster, node, {{.id = {{3}}, .node = node.id, .shards = 2}}, groups)
            .value();
    first_.replicas = first_.etcd_generation = 1;
    first_.format = format;
    const Result<void> founded = plane_->found(first_);
    ASSERT_TRUE(founded) << founded.error().message();
  }
  // Another node, which has no map.
  std::unique_ptr<ControlPlane> other_node() {
    ControlPlane::Options options = options_;
    options.node = {{4}};
    auto plane = ControlPlane::create(options).value();
    plane->use_endpoints({first_.nodes.front().etcd_client});
    return plane;
  }
  static control::ClusterMap count_up(ControlPlane& plane) {
    const auto change = [](control::ClusterMap& map) {
      ++map.rebuild_rate;
      return Result<void>();
    };
    return plane.change(change).value();
  }
  size_t keys_of(const char* prefix) { return plane_->client().get(prefix, true).value().size(); }

  std::string directory_;
  ControlPlane::Options options_;
  std::unique_ptr<ControlPlane> plane_;
  control::ClusterMap first_;
};

TEST_F(ControlPlaneTest, KeepsAMemberThatTheQuorumNeeds) {
  ASSERT_NO_FATAL_FAILURE(found(4));
  // The map names two more members, which have not joined yet.
  control::ClusterMap map = first_;
  for (const Id128 id : {Id128{{5}}, Id128{{6}}}) map.nodes.emplace_back(first_.nodes.front()).id = id;
  EXPECT_TRUE(plane_->discard_member(map));
  EXPECT_TRUE(plane_->poll());
}

TEST_F(ControlPlaneTest, StoresAMapThatIsLargerThanARequest) {
  ASSERT_NO_FATAL_FAILURE(found(60'000));
  ASSERT_GT(first_.encode().size(), size_t{2} << 20);
  const auto other = other_node();
  EXPECT_TRUE(count_up(*plane_) == other->poll().value().map);
  EXPECT_LT(plane_->client().get("/cairn/deltas/", true).value().at(0).value.size(), 200U);

  const auto move_all = [](control::ClusterMap& map) {
    for (control::GroupEntry& group : map.groups) group.epoch = map.epoch;
    return Result<void>();
  };
  EXPECT_TRUE(other->change(move_all).value() == plane_->poll().value().map);
  EXPECT_EQ(keys_of("/cairn/snapshots/"), 3U);
  EXPECT_EQ(keys_of("/cairn/deltas/"), 0U);
}

TEST_F(ControlPlaneTest, RaisesAWholeMapOfFormat1InOneNewEpoch) {
  ASSERT_NO_FATAL_FAILURE(found(16, upgrade::kPreviousFormat));
  const uint64_t revision = plane_->client().get("/cairn/map", false).value().at(0).modified;
  const EtcdClient::Writes old{.puts = {{"/cairn/map", upgrade::encode_in_format(first_, 1)}}};
  ASSERT_TRUE(plane_->client().write_if("/cairn/map", revision, old).value());
  plane_->locate(first_);

  control::ClusterMap stepped = first_;
  ++stepped.epoch;
  EXPECT_TRUE(plane_->poll().value().map == stepped);
  EXPECT_FALSE(plane_->holds_old_map());
  EXPECT_TRUE(other_node()->poll().value().map == stepped);
}

TEST_F(ControlPlaneTest, RaisesOldDeltasAlthoughTheNodeHasTheirEpoch) {
  ASSERT_NO_FATAL_FAILURE(found(16, 3));
  const auto as_old_release = [](control::ClusterMap& map) {
    map.format = 3;
    return Result<void>();
  };
  const control::ClusterMap raised = upgrade::raise_map(plane_->change(as_old_release).value()).map;
  const auto migrated = other_node();
  migrated->locate(raised);

  control::ClusterMap stepped = raised;
  ++stepped.epoch;
  EXPECT_TRUE(migrated->poll().value().map == stepped);
  // A later reader begins with the old snapshot, and does not take the step again.
  EXPECT_TRUE(other_node()->poll().value().map == stepped);
}

TEST_F(ControlPlaneTest, LosesNoChangeThatAnotherOvertakes) {
  ASSERT_NO_FATAL_FAILURE(found(16));
  const auto other = other_node();
  // The other node gets in between each read and write.
  constexpr uint64_t kRounds = StoredMap::kMaxDeltas / 2 + 10;
  for (uint64_t round = 0; round < kRounds; ++round) {
    bool overtaken = false;
    ASSERT_TRUE(plane_->change([&](control::ClusterMap& map) {
      if (!std::exchange(overtaken, true)) count_up(*other);
      map.rebuild_rate += 1000;
      return Result<void>();
    }));
  }
  EXPECT_EQ(other_node()->poll().value().map->rebuild_rate, kRounds * 1001);
  EXPECT_EQ(keys_of("/cairn/snapshots/"), 1U);
  EXPECT_LT(keys_of("/cairn/deltas/"), 25U);
}

}  // namespace
}  // namespace cairn::cluster
