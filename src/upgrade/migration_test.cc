#include "upgrade/migration.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "base/reason.h"
#include "control/map_delta.h"
#include "control/map_store.h"
#include "control/pools.h"
#include "kv/memory_store.h"
#include "kv/test_loop.h"
#include "upgrade/formats.h"
#include "upgrade/old_admin_texts.h"
#include "upgrade/testing/old_maps.h"

namespace cairn::upgrade {
namespace {

using ::testing::HasSubstr;

control::ClusterMap map_to_migrate(uint32_t replicas = 0, uint32_t groups = 20) {
  const Id128 node{{1}};
  control::ClusterMap map = *control::make_single_node_map(Id128{{9}}, {.id = node, .name = "n", .address = "a:1"},
                                                           {{.id = Id128{{2}}, .node = node, .shards = 2}}, groups);
  map.epoch = 7;
  map.replicas = replicas;
  return map;
}

TEST(Migration, RaisesEachOldFormatToThePreviousOneAndKeepsTheEpoch) {
  const control::ClusterMap map = map_to_migrate(3);
  for (const uint32_t format : {1U, 2U, 3U}) {
    const RaisedMap read = read_map(encode_in_format(map, format)).value();
    EXPECT_TRUE(read.was_old());
    EXPECT_EQ(read.stored_format, format);
    EXPECT_EQ(read.map.format, kPreviousFormat);
    EXPECT_TRUE(read.map == map) << format;
  }
}

TEST(Migration, KeepsThePoolsAndSplitsOfFormat2) {
  control::ClusterMap map = map_to_migrate();
  control::add_pool(map, {.name = "fast"}, {3, map.groups[0].replicas});
  control::split_group(map, engine::GroupId(1));
  ++map.epoch;
  EXPECT_TRUE(read_map(encode_in_format(map, 2)).value().map == map);
}

TEST(Migration, LeavesCurrentMapsAloneAndRefusesLaterOnes) {
  for (const uint32_t format : {kPreviousFormat, kLatestFormat}) {
    const RaisedMap read = read_map(encode_in_format(map_to_migrate(), format)).value();
    EXPECT_FALSE(read.was_old());
    EXPECT_EQ(is_stepped(read.map), format == kLatestFormat);
  }
  EXPECT_EQ(read_map(encode_in_format(map_to_migrate(), kLatestFormat + 1)).code(), Errc::unsupported);
}

TEST(Migration, RefusesAMapOfFormat1WithPools) {
  control::ClusterMap map = map_to_migrate();
  map.format = 1;
  EXPECT_EQ(read_map(map.encode()).code(), Errc::corrupt);
}

TEST(Migration, NoOtherReaderAcceptsAnOldMap) {
  const control::ClusterMap map = map_to_migrate(3);
  control::ClusterMap next = map;
  ++next.epoch;
  for (const uint32_t format : {1U, 2U, 3U}) {
    const std::string old = encode_in_format(next, format);
    EXPECT_EQ(control::ClusterMap::decode(old).reason(), Reason::old_format);
    EXPECT_EQ(control::apply_update(map, old).reason(), Reason::old_format);
    EXPECT_EQ(read_invitation_map(old).reason(), Reason::old_format);
  }
  next.format = 3;
  EXPECT_EQ(control::apply_update(map, control::diff(map, next)).reason(), Reason::old_format);
}

TEST(Migration, ANodeWithAnEarlierEpochReachesTheSameMap) {
  control::ClusterMap behind = map_to_migrate(3);
  behind.format = 3;
  control::ClusterMap ahead = behind;
  control::split_group(ahead, engine::GroupId(0));
  ++ahead.epoch;
  const std::string old_deltas[] = {control::diff(behind, ahead)};
  const control::ClusterMap caught_up = control::apply_deltas(raise_map(behind).map, old_deltas).value();
  EXPECT_TRUE(raise_map(caught_up).map == raise_map(ahead).map);
}

TEST(Migration, AJoinerAcceptsThePreviousReleasesStandInForALargeMap) {
  control::ClusterMap nodes = map_to_migrate(3, 1);
  nodes.groups.front().epoch = 0;
  EXPECT_TRUE(read_invitation_map(encode_in_format(nodes, 1)).value() == nodes);
}

TEST(Migration, AClusterNeedsTheOrderOrAMigratedNodeAndNoOldOne) {
  for (const bool is_ordered : {false, true}) {
    for (const bool has_migrated_node : {false, true}) {
      EXPECT_EQ(check_migration(3, {.has_migrated_node = has_migrated_node}, is_ordered).has_value(),
                is_ordered || has_migrated_node);
      const Result<void> refused = check_migration(3, {{"n1", "n2"}, has_migrated_node}, is_ordered);
      ASSERT_EQ(refused.reason(), Reason::old_format);
      EXPECT_THAT(refused.error().message(), HasSubstr("n1, n2"));
    }
  }
  EXPECT_THAT(check_migration(1, {}, false).error().message(),
              testing::AllOf(HasSubstr("format 1"), HasSubstr("cairn cluster upgrade"), HasSubstr("cairnd --migrate")));
}

struct StoredMigration : ::testing::Test {
  kv::TestLoop loop;
  kv::MemoryStore store{loop, {.read_max = microseconds(50), .flush_max = microseconds(500)}};
  control::EmbeddedMapStore maps{loop, store};

  void put(std::string bytes) {
    const std::vector<kv::Mutation> mutations{{std::string(control::EmbeddedMapStore::kDefaultKey), std::move(bytes)}};
    ASSERT_TRUE(store.write(mutations));
  }
  std::optional<RaisedMap> load() { return loop.run(&load_map, &store).value(); }
};

TEST_F(StoredMigration, LoadingWritesNothing) {
  EXPECT_FALSE(load());
  put(encode_in_format(map_to_migrate(), 1));
  EXPECT_TRUE(load().value().was_old());
  EXPECT_TRUE(load().value().was_old());
  EXPECT_EQ(loop.run(&control::MapStore::load, &maps).reason(), Reason::old_format);
}

TEST_F(StoredMigration, OnlyASingleNodeGetsANewEpoch) {
  for (const uint32_t replicas : {0U, 3U}) {
    put(encode_in_format(map_to_migrate(replicas), 1));
    const control::ClusterMap committed = loop.run(&commit_migration, &store, load().value().map).value();
    EXPECT_EQ(committed.epoch, replicas == 0 ? 8U : 7U);
    EXPECT_FALSE(load().value().was_old());
    EXPECT_TRUE(loop.run(&control::MapStore::load, &maps).value() == committed);
  }
}

TEST(OldAdminTexts, GiveTheReasonsThatTheCliNeeds) {
  EXPECT_EQ(reason_of_admin_text("/dev/a is the former device 12 of this cluster"), Reason::former_device);
  EXPECT_EQ(reason_of_admin_text("this node is using /dev/a, so there is nothing"), Reason::device_in_cluster);
  EXPECT_EQ(reason_of_admin_text("no such bucket"), Reason::none);
}

}  // namespace
}  // namespace cairn::upgrade
