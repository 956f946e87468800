// Storage classes and conversions between replicated pools. The simulator has those with coded pools.
#include "control/pools.h"
#include "object/lifecycle.h"
#include "object/pool_use.h"
#include "object/sweep.h"
#include "object/testing/configured_test_fixture.h"

namespace cairn::object {
namespace {

constexpr control::PoolId kSlowPool{1};
constexpr control::PoolId kColdPool{2};

class ConversionTest : public ConfiguredTest {
 public:
  ConversionTest() {
    control::ClusterMap map = world.client.map();
    const std::vector places(2, map.groups[0].replicas);
    control::add_pool(map, {.name = "slow", .storage_classes = {"STANDARD_IA"}}, places);
    control::add_pool(map, {.name = "cold", .storage_classes = {"GLACIER", "TAPE"}}, places);
    ++map.epoch;
    world.client.set_map(std::move(map));
  }
  ~ConversionTest() override { loop.run(&Scope::close, &background); }

  void start_worker() { store->start_worker({.index_limits = {.versions = 20}}); }
  void convert(const std::string& pool) { ASSERT_TRUE(wait(&Store::convert_bucket, pool)); }
  ConversionProgress progress() { return wait(&Store::conversion_of).value().value_or(ConversionProgress()); }
  void finish() {
    for (int poll = 0; poll < 20; ++poll) loop.run_for(seconds(4));
    EXPECT_EQ(records(keys::kVersionConversions), 0U);
  }
  // By the records of current versions.
  std::set<control::PoolId> pools_in_use() {
    std::set<control::PoolId> pools;
    for (const engine::GroupId group : world.client.all_groups()) {
      for (const auto& [key, value] : world.client.contents(group)) {
        if (key.starts_with(keys::kObjects)) pools.insert(ObjectRecord::decode(value)->data.pool());
      }
    }
    return pools;
  }
  std::string class_on_day(int64_t day, const ObjectName& name) {
    world.wall.offset = kTestDay * day;
    EXPECT_TRUE(run(&apply_lifecycle, std::ref(*store), wait(&Store::find_bucket).value(), RangeKeys(),
                    std::cref(world.wall), CancelToken{}));
    return wait(&Store::head, name)->attributes.storage_class;
  }

  const std::string body = pattern(kChunkedBytes, 1);
  const std::string large = pattern(size_t{128} << 10, 2);
  bool may_lack_writes = true;
  JanitorMetrics metrics{world.registry};
  Scope background{loop};
  Base base{.loop = loop, .client = world.client, .wall = world.wall, .background = background};
};

TEST_F(ConversionTest, EveryVersionOfASplitIndexMovesOnceAndStaysTheSame) {
  write("null", body);
  set_versioning(Versioning::enabled);
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
  std::vector<ObjectName> names;
  names.reserve(150);
  for (int i = 0; i < 150; ++i) names.emplace_back(std::to_string(i % 50), write(std::to_string(i % 50), body));
  hide("7");
  const Lines before = versions();
  const Usage usage = used();
  start_worker();
  for (const char* pool : {"slow", "cold"}) {
    convert(pool);
    finish();
    EXPECT_TRUE(progress().finished);
    EXPECT_EQ(progress().moved, 151U);
    EXPECT_EQ(progress().visited, 151U);
  }
  EXPECT_GT(wait(&Store::index_ranges).value(), 1U);
  EXPECT_EQ(pools_in_use(), std::set{kColdPool});
  EXPECT_EQ(versions(), before);
  EXPECT_EQ(used(), usage);
  for (const ObjectName& name : names) EXPECT_EQ(read(name).value(), body);
  EXPECT_FALSE(run(&has_referenced_chunks, base, kSlowPool, client::CallContext()).value());
  EXPECT_TRUE(run(&has_referenced_chunks, base, kColdPool, client::CallContext()).value());
}

TEST_F(ConversionTest, NothingMovesWhileARollbackIsPossible) {
  write("key", body);
  store->start_worker({.may_lack_writes = [this] { return may_lack_writes; }});
  convert("cold");
  finish();
  EXPECT_EQ(pools_in_use(), std::set{control::kDefaultPool});
  EXPECT_TRUE(progress().obstacle.contains("absent node"));
  may_lack_writes = false;
  finish();
  EXPECT_EQ(pools_in_use(), std::set{kColdPool});
}

TEST_F(ConversionTest, NothingMovesToADrainingDevice) {
  const auto set_draining = [this](bool draining) {
    control::ClusterMap map = world.client.map();
    for (control::DeviceEntry& device : map.devices) device.draining = draining;
    ++map.epoch;
    world.client.set_map(std::move(map));
  };
  write("key", body);
  set_draining(true);
  start_worker();
  convert("cold");
  finish();
  EXPECT_EQ(pools_in_use(), std::set{control::kDefaultPool});
  EXPECT_TRUE(progress().obstacle.contains("is drained"));
  set_draining(false);
  finish();
  EXPECT_EQ(pools_in_use(), std::set{kColdPool});
}

TEST_F(ConversionTest, AnOriginalStaysUntilEveryReplicaHasTheCopy) {
  const auto expect_waiting = [this] {
    finish();
    EXPECT_EQ(pools_in_use(), std::set{control::kDefaultPool});
    EXPECT_TRUE(progress().obstacle.contains("all its replicas")) << progress().obstacle;
  };
  write("key", body);
  control::ClusterMap map = world.client.map();
  control::PoolEntry& target = map.pools[kColdPool.value];
  const std::set<engine::GroupId> groups(target.groups.begin(), target.groups.end());
  target.replicas = 3;
  ++map.epoch;
  world.client.set_map(map);
  start_worker();
  convert("cold");
  expect_waiting();

  for (const engine::GroupId group : groups) map.groups[group.value].replicas.assign(3, map.groups[0].replicas[0]);
  ++map.epoch;
  world.client.set_map(map);
  world.client.set_lagging(groups);
  expect_waiting();

  // A replica fails during each copy: one check passes, and all five tries of the next one fail.
  uint32_t calls = 0;
  world.client.set_copy_hook([&](engine::GroupId group) {
    if (groups.contains(group)) world.client.set_lagging(calls++ % 6 == 0 ? std::set<engine::GroupId>() : groups);
  });
  expect_waiting();

  world.client.set_copy_hook({});
  world.client.set_lagging({});
  finish();
  EXPECT_EQ(pools_in_use(), std::set{kColdPool});
}

TEST_F(ConversionTest, AWriteThatOutlastsTheConversionIsMovedToo) {
  const auto writer = wait(&Store::put, std::string("slow")).value();
  ASSERT_TRUE(run(&write_all, &world.pool, writer.get(), body, size_t{256} << 10));
  start_worker();
  convert("cold");
  finish();
  ASSERT_TRUE(progress().finished);
  ASSERT_TRUE(run(&Writer::commit, writer.get(), Writer::Commit{.etag = "late"}));
  EXPECT_EQ(pools_in_use(), std::set{control::kDefaultPool});
  finish();
  EXPECT_EQ(pools_in_use(), std::set{kColdPool});
}

TEST_F(ConversionTest, AWriteThatOutlastsItsPoolFails) {
  convert("slow");
  const auto writer = wait(&Store::put, std::string("key")).value();
  ASSERT_TRUE(run(&write_all, &world.pool, writer.get(), body, size_t{256} << 10));
  convert("cold");
  control::ClusterMap map = world.client.map();
  map.pools[kSlowPool.value].removed = true;
  ++map.epoch;
  world.client.set_map(std::move(map));
  EXPECT_EQ(run(&Writer::commit, writer.get(), Writer::Commit{.etag = "late"}).code(), Errc::unavailable);
}

TEST_F(ConversionTest, AWriteThatHasLostItsDataReplacesNothing) {
  write("key", body);
  convert("cold");
  const auto commit_after_loss_of = [&](control::PoolId pool) {
    const auto writer = wait(&Store::put, std::string("key")).value();
    EXPECT_TRUE(run(&write_all, &world.pool, writer.get(), large, size_t{256} << 10));
    loop.run_for(seconds(1));
    const std::vector<engine::GroupId> groups = world.client.map().pools[pool.value].groups;
    world.client.lose_chunks({groups.begin(), groups.end()});
    return run(&Writer::commit, writer.get(), Writer::Commit{.etag = "late"}).code();
  };
  EXPECT_EQ(commit_after_loss_of(kColdPool), Errc::unavailable);
  EXPECT_TRUE(read("key").value_or("") == body);
  EXPECT_EQ(commit_after_loss_of(kSlowPool), Errc::ok);
}

TEST_F(ConversionTest, AMissingPoolMakesItWaitAndLostDataIsCounted) {
  write("a", body);
  write("lost", body);
  ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, world.client.chunks().back(), client::CallContext()));
  const std::vector<engine::GroupId> groups = world.client.map().pools[kColdPool.value].groups;
  world.client.set_missing({groups.begin(), groups.end()});
  start_worker();
  convert("cold");
  finish();
  EXPECT_FALSE(progress().finished);
  EXPECT_NE(progress().obstacle, "");
  world.client.set_missing({});
  finish();
  EXPECT_TRUE(progress().finished);
  EXPECT_EQ(progress().moved, 1U);
  EXPECT_EQ(progress().unreadable, 1U);
  EXPECT_EQ(read("a").value(), body);
}

TEST_F(ConversionTest, ASweepSparesASharedPoolWhileAnIndexElsewhereIsUnavailable) {
  // Not in the system group.
  engine::GroupId index = control::kSystemGroup;
  std::string name;
  while (index == control::kSystemGroup) {
    name += "c";
    ASSERT_TRUE(run(&Store::add_bucket, store.get(), BucketInfo{.name = name}, BucketConfig{}, CallContext{}));
    index = world.client.group_of_key(run(&Store::find_bucket, store.get(), name, CallContext{}).value()->id);
  }
  ASSERT_TRUE(run(&Store::convert_bucket, store.get(), name, std::string("cold"), CallContext{}));
  ASSERT_TRUE(run(&put, &world, store.get(), name, std::string("key"), body, WriteConditions{}));
  world.client.set_missing({index});
  Sweep sweep(base, metrics);
  EXPECT_EQ(run(&Sweep::run, &sweep, Identity{kNode, Id128{{9}}}, client::CallContext{}).code(), Errc::unavailable);
  EXPECT_EQ(world.client.chunks().size(), 1U);
}

TEST_F(ConversionTest, TransitionsGoForwardOnlyAndSpareSmallObjects) {
  write("large", large);
  write("small", large.substr(1));
  write("frozen", large, {.storage_class = "GLACIER"});
  write("taped", large, {.storage_class = "TAPE"});
  const LifecycleRule rule{
      .enabled = true,
      .transitions = {{.storage_class = "TAPE", .days = 20}, {.storage_class = "STANDARD_IA", .days = 10}}};
  ASSERT_TRUE(configure([&](BucketConfig& config) { config.lifecycle = {rule}; }));
  const int64_t modified = wait(&Store::head, ObjectName("large"))->modified_unix_ns;
  EXPECT_EQ(class_on_day(10, "large"), "");
  EXPECT_EQ(class_on_day(11, "large"), "STANDARD_IA");
  EXPECT_EQ(class_on_day(11, "frozen"), "GLACIER");
  EXPECT_EQ(class_on_day(11, "taped"), "TAPE");
  EXPECT_EQ(class_on_day(21, "large"), "TAPE");
  EXPECT_EQ(class_on_day(21, "small"), "");
  EXPECT_EQ(wait(&Store::head, ObjectName("large"))->modified_unix_ns, modified);
  start_worker();
  finish();
  EXPECT_EQ(pools_in_use(), (std::set{control::kDefaultPool, kColdPool}));
  EXPECT_EQ(read("large").value(), large);
}

TEST_F(ConversionTest, OfOverlappingTransitionsTheColdestApplies) {
  write("large", large);
  const LifecycleRule cold{.id = "cold", .enabled = true, .transitions = {{.storage_class = "GLACIER", .days = 10}}};
  const LifecycleRule warm{
      .id = "warm", .enabled = true, .transitions = {{.storage_class = "STANDARD_IA", .days = 30}}};
  ASSERT_TRUE(configure([&](BucketConfig& config) { config.lifecycle = {cold, warm}; }));
  EXPECT_EQ(class_on_day(40, "large"), "GLACIER");
}

TEST_F(ConversionTest, ANoncurrentVersionChangesItsClassDespiteItsLock) {
  enable_object_lock();
  const VersionId oldest = write("key", large, {.legal_hold = true});
  const VersionId kept = write("key", large);
  write("key", large);
  const LifecycleRule rule{
      .enabled = true,
      .transitions = {{.storage_class = "GLACIER", .days = 1, .noncurrent = true, .noncurrent_kept = 1}}};
  ASSERT_TRUE(configure([&](BucketConfig& config) { config.lifecycle = {rule}; }));
  EXPECT_EQ(class_on_day(1, {"key", oldest}), "");
  EXPECT_EQ(class_on_day(2, {"key", oldest}), "GLACIER");
  EXPECT_EQ(class_on_day(2, {"key", kept}), "");
  EXPECT_EQ(class_on_day(2, "key"), "");
  EXPECT_EQ(erase({"key", oldest}).code(), Errc::permission_denied);
}

}  // namespace
}  // namespace cairn::object
