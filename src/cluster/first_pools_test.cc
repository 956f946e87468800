#include "cluster/first_pools.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/advice.h"
#include "cluster/health.h"
#include "cluster/media_classes.h"
#include "cluster/planner/replica_planner.h"
#include "cluster/testing/model_cluster.h"
#include "control/media.h"

namespace cairn::cluster {
namespace {

void add_medium(control::ClusterMap& map, const char* media) {
  const Id128 node = map.nodes.front().id;
  map.devices.push_back({.id = Id128{{0xee, static_cast<uint8_t>(map.devices.size())}},
                         .node = node,
                         .shards = 1,
                         .first_shard = map.next_shard(node),
                         .device_class = media});
}

Result<control::ClusterMap> first_map_of(uint32_t hard_disks, uint32_t ssds, Protection protection = {}) {
  control::ClusterMap map;
  map.nodes.emplace_back().id = Id128{{1}};
  std::vector<ShardReport> shards;
  for (uint32_t number = 0; number < hard_disks + ssds; ++number) {
    add_medium(map, number < hard_disks ? kHddClass : kSsdClass);
    shards.push_back({.place = {map.devices.back().id, 0}, .total_bytes = number < hard_disks ? 20 * kTiB : kTiB});
  }
  TRY(map, control::make_single_node_map(Id128{{2}}, map.nodes.front(), map.devices, 8));
  return with_first_pools(map, shards, protection);
}

TEST(FirstPools, FollowTheDevices) {
  struct Row {
    uint32_t hard_disks;
    uint32_t ssds;
    Protection protection;
    const char* expected;
  };
  for (const Row& row : std::vector<Row>{{3, 0, {}, "2+1 on 'hdd', index 3 on 'hdd', default 3"},
                                         {6, 0, {}, "4+2 on 'hdd', index 5 on 'hdd', default 3"},
                                         {6, 0, {2}, "4+2 on 'hdd', index 5 on 'hdd', default 5"},
                                         {7, 0, {3}, "3+3 on 'hdd', index 7 on 'hdd', default 7"},
                                         {0, 24, {}, "8+3 on '', index 7 on '', default 3"},
                                         {12, 2, {}, "8+3 on 'hdd', index 7 on 'hdd', default 3"},
                                         {6, 4, {}, "4+2 on 'hdd', index 5 on 'hdd', default 3"},
                                         {6, 5, {}, "4+2 on 'hdd', index 5 on 'ssd', default 3"},
                                         {6, 3, {1}, "5+1 on 'hdd', index 3 on 'ssd', default 3"},
                                         {1, 5, {}, "4+2 on '', index 5 on 'ssd', default 3"}}) {
    SCOPED_TRACE(row.expected);
    const auto map = first_map_of(row.hard_disks, row.ssds, row.protection);
    ASSERT_TRUE(map) << map.error().message();
    EXPECT_EQ(map->epoch, 1U);
    const control::PoolEntry& coded = map->pools[map->bucket_pool.value];
    const control::PoolEntry& index = map->pools[coded.index_pool.value];
    EXPECT_EQ(fmt::format("{}+{} on '{}', index {} on '{}', default {}", coded.code.data, coded.code.parity,
                          coded.device_class, index.replicas, index.device_class, map->pools.front().replicas),
              row.expected);
    for (const GroupCondition& group : assess({.map = *map, .nodes = {{map->nodes.front().id, {}}}}))
      EXPECT_EQ(group.unplaced, 0U);
    EXPECT_THAT(protection_advice(*map), testing::IsEmpty());
  }
  EXPECT_EQ(first_map_of(2, 0).code(), Errc::condition_failed);
}

TEST(MediaClasses, HealthAdvisesSsdsOnceThereAreEnough) {
  control::ClusterMap map = *first_map_of(6, 4);
  EXPECT_THAT(describe_first_pools(map).back(), testing::EndsWith("would need 5 SSDs"));
  add_medium(map, kSsdClass);
  settle_media_classes(map, 10);
  EXPECT_THAT(protection_advice(map),
              testing::ElementsAre(testing::EndsWith("cairn pool set objects.index --class ssd")));
}

std::string fallback_name(const control::ClusterMap& map) {
  const control::PoolId index = map.pools[map.bucket_pool.value].index_pool;
  return map.pools[control::fallback_pool(map, map.bucket_pool, index).value].name;
}

TEST(MediaClasses, HealthAdvisesSsdsThatJoinFourHardDisks) {
  control::ClusterMap map = *first_map_of(4, 0);
  settle_media_classes(map, 0);
  for (size_t device = 4; device < 7; ++device) {
    EXPECT_THAT(protection_advice(map), testing::IsEmpty());
    add_medium(map, kSsdClass);
    settle_media_classes(map, device);
  }
  EXPECT_THAT(protection_advice(map),
              testing::ElementsAre(testing::EndsWith("cairn pool set objects.index --class ssd")));
  EXPECT_EQ(fallback_name(map), "objects.index");
  map.pools[map.pools[map.bucket_pool.value].index_pool.value].device_class = kSsdClass;
  EXPECT_EQ(fallback_name(map), "default");
}

TEST(MediaClasses, UploadsFallBackToHardDisksThatProtectAsWell) {
  control::ClusterMap map = *first_map_of(4, 3);
  EXPECT_EQ(map.pools.front().device_class, kHddClass);
  EXPECT_EQ(fallback_name(map), "default");
  map.pools.front().device_class = "nvme";
  EXPECT_EQ(fallback_name(map), "objects.index");
  EXPECT_EQ(fallback_name(*first_map_of(6, 5)), "objects.index");
  EXPECT_EQ(fallback_name(*first_map_of(6, 5, {2})), "default");
}

TEST(MediaClasses, AdviceDropsAClassThatHasTooFewPlaces) {
  control::ClusterMap map = *first_map_of(6, 5);
  map.devices.back().device_class = kHddClass;
  map.pools[map.pools[map.bucket_pool.value].index_pool.value].replicas = 3;
  EXPECT_THAT(protection_advice(map),
              testing::Contains(testing::EndsWith(
                  "have class 'ssd': cairn pool set objects.index --replicas 5 --failure-domain device --class any")));
}

TEST(MediaClasses, AnIndexNeedsSsdsInEnoughFailureDomains) {
  ModelCluster model = cluster_of(3, 4);
  for (control::DeviceEntry& device : model.map.devices) device.device_class = kHddClass;
  const auto index_class_with_ssd_on = [&model](uint32_t node, const std::string& pool) {
    model.add_device(node);
    model.map.devices.back().device_class = kSsdClass;
    EXPECT_EQ(model.apply(create_pool(model.survey(), pool, {.code = control::ErasureCode{2, 1}})), Errc::ok);
    return model.map.pools[model.map.pools.back().index_pool.value].device_class;
  };
  EXPECT_EQ(index_class_with_ssd_on(0, "a"), "");
  EXPECT_EQ(index_class_with_ssd_on(0, "b"), "");
  EXPECT_EQ(index_class_with_ssd_on(1, "c"), "");
  EXPECT_EQ(index_class_with_ssd_on(2, "d"), kSsdClass);
}

// Three hard disks of 20 TiB, and three SSDs with the index. The default pool may use them all.
Survey mixed_survey(uint64_t ssd_bytes) {
  Survey survey{.map = *first_map_of(3, 3)};
  survey.map.pools.front().device_class.clear();
  NodeReport report{.epoch = survey.map.epoch};
  for (const control::DeviceEntry& device : survey.map.devices) {
    report.shards.push_back(
        {.place = {device.id, 0}, .total_bytes = device.device_class == kHddClass ? 20 * kTiB : ssd_bytes});
  }
  survey.nodes[survey.map.nodes.front().id] = {.state = NodeState::up, .report = report};
  return survey;
}

// Whether a group on the three hard disks gets a new replica after the first has failed.
bool is_rebuilt_on_ssd(Survey survey, uint32_t group) {
  NodeReport report = survey.nodes.begin()->second.report.value_or(NodeReport{});
  for (size_t i = 0; i < 3; ++i) survey.map.groups[group].replicas[i] = report.shards[i].place;
  report.shards[0].problem = "io_error";
  report.shards[0].failed_for = survey.rebuild_after;
  report.replicas.push_back({.group = group,
                             .member = 2,
                             .bytes = kMiB,
                             .leads = true,
                             .membership_committed = true,
                             .voters = {1, 2, 3},
                             .in_sync = {2, 3}});
  survey.nodes.begin()->second.report = report;
  return plan_replicas(survey, assess(survey)).groups[group].replicas.size() == 4;
}

TEST(MediaClasses, ARebuildSparesSmallIndexSsds) {
  EXPECT_FALSE(is_rebuilt_on_ssd(mixed_survey(kTiB), 1));
  EXPECT_TRUE(is_rebuilt_on_ssd(mixed_survey(kTiB), control::kSystemGroup.value));
  EXPECT_TRUE(is_rebuilt_on_ssd(mixed_survey(8 * kTiB), 1));
  Survey drained = mixed_survey(kTiB);
  drained.map.devices[0].draining = true;
  EXPECT_TRUE(is_rebuilt_on_ssd(drained, 1));
  Survey without_index = mixed_survey(kTiB);
  for (control::PoolEntry& pool : without_index.map.pools) pool.device_class.clear();
  EXPECT_TRUE(is_rebuilt_on_ssd(without_index, 1));
}

TEST(MediaClasses, TheCureForAFullDeviceNamesItsClass) {
  Survey survey = mixed_survey(kTiB);
  NodeReport report = survey.nodes.begin()->second.report.value_or(NodeReport{});
  report.shards.back().used_bytes = kTiB;
  survey.nodes.begin()->second.report = report;
  const Health health = health_of(survey);
  const auto full = std::ranges::find(health.problems, std::string("nearly_full"), &Problem::code);
  ASSERT_TRUE(full != health.problems.end());
  EXPECT_THAT(full->cure, testing::HasSubstr("add a device of class 'ssd'"));
  EXPECT_THAT(full->cure, testing::EndsWith("cairn pool set objects.index --class any"));

  for (control::DeviceEntry& device : survey.map.devices) device.device_class = "fast";
  for (control::PoolEntry& pool : survey.map.pools) pool.device_class = "fast";
  EXPECT_TRUE(std::ranges::any_of(health_of(survey).problems, [](const Problem& problem) {
    return problem.code == "nearly_full" && problem.cure.ends_with("cairn device set DEVICE --class fast");
  }));
}

}  // namespace
}  // namespace cairn::cluster
