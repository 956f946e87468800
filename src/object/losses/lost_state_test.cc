// The object layer after a group has gone back, and beside a pool that is unavailable.
#include "control/pools.h"
#include "object/index/split_test_fixture.h"
#include "object/keys.h"
#include "object/losses/loss_watch.h"

namespace cairn::object {
namespace {

class LostState : public SplitTest {
 public:
  Result<ObjectInfo> put_in(const std::string& bucket, const std::string& key, uint64_t seed = 0) {
    return run(&put, &world, store.get(), bucket, key, pattern(kChunkedBytes, seed), WriteConditions{});
  }
  Result<std::string> get_in(const std::string& bucket, const std::string& key) {
    return run(&get, store.get(), bucket, key, static_cast<RangeChooser*>(nullptr));
  }
  void reopen() {
    loop.run(&Store::close, store.get());
    store = world.open_store();
  }
  // With the bucket "tmp".
  void add_scratch_pool() {
    control::ClusterMap map = world.client.map();
    const control::PoolId pool = control::add_pool(map, {.name = "scratch"}, std::vector(4, map.groups[0].replicas));
    scratch = {map.pools[pool.value].groups.begin(), map.pools[pool.value].groups.end()};
    ++map.epoch;
    world.client.set_map(std::move(map));
    ASSERT_TRUE(run(&Store::add_bucket, store.get(), BucketInfo{.name = "tmp", .pool = "scratch"}, BucketConfig{},
                    CallContext{}));
  }
  int64_t chunks_in_default_pool() const {
    return std::ranges::count(world.client.chunks(), control::kDefaultPool, &control::pool_of);
  }

  const engine::GroupId system = world.client.system_group();
  std::set<engine::GroupId> scratch;
};

TEST_F(LostState, NoDataIdIsUsedAgainAfterRepeatedLosses) {
  add_scratch_pool();
  const auto before = world.client.contents(system);
  for (uint64_t i = 0; i < 3; ++i) {
    ASSERT_TRUE(put_in("tmp", key_of(i), i));
    reopen();
    world.client.recover(system, before);
  }
  for (uint64_t i = 0; i < 3; ++i) EXPECT_TRUE(get_in("tmp", key_of(i)).value() == pattern(kChunkedBytes, i));
}

TEST_F(LostState, NoDataIdIsUsedAgainWhateverTheEpochsOfTheLosses) {
  add_scratch_pool();
  const auto before = world.client.contents(system);
  for (uint64_t i = 0; i < 2; ++i) {
    reopen();
    for (int epoch = 0; epoch < 250; ++epoch) world.client.lose_chunks({});
    world.client.recover(system, before);
    ASSERT_TRUE(put_in("tmp", key_of(i), i));
  }
  EXPECT_TRUE(get_in("tmp", key_of(0)).value() == pattern(kChunkedBytes, 0));
}

TEST_F(LostState, LostObjectsStayInHealthWhileTheLeaderChanges) {
  ASSERT_TRUE(put_in("b", "key"));
  for (const engine::ChunkId& chunk : world.client.chunks())
    world.client.lose_chunks({world.client.group_of_chunk(chunk)});
  LossWatch watch(base, [] { return uint64_t{0}; }, [](engine::GroupId) { return std::optional<uint64_t>(); });
  const auto code_after = [&](Duration time) {
    loop.run_for(time);
    return watch.alarm().value_or(Alarm()).code;
  };
  background.spawn(&LossWatch::run, &watch);
  EXPECT_EQ(code_after(seconds(5)), "objects_lost");
  EXPECT_TRUE(watch.alarm().value_or(Alarm()).unhealthy);
  world.client.set_remote({system});
  EXPECT_EQ(code_after(seconds(3)), "objects_lost");
  EXPECT_EQ(code_after(seconds(5)), "");
  loop.run(&Scope::close, &background);
}

// Seed 289 of the operator scenario.
TEST_F(LostState, LostReplicasAreUnhealthyInAClusterWithACodedPool) {
  ASSERT_TRUE(put_in("b", "key"));
  control::ClusterMap map = world.client.map();
  control::add_pool(map, {.name = "coded"}, std::vector(4, map.groups[0].replicas));
  map.pools.back().code = {.data = 2, .parity = 2};
  ++map.epoch;
  world.client.set_map(std::move(map));
  LossWatch watch(base, [] { return uint64_t{0}; }, [](engine::GroupId) { return std::optional<uint64_t>(); });
  const auto failure = [&] {
    const Alarm alarm = watch.alarm().value_or(Alarm());
    return alarm.unhealthy ? alarm.code : "only a warning";
  };
  background.spawn(&LossWatch::run, &watch);
  loop.run_for(milliseconds(500));
  EXPECT_FALSE(watch.alarm());
  for (const engine::ChunkId& chunk : world.client.chunks())
    world.client.lose_chunks({world.client.group_of_chunk(chunk)});
  EXPECT_EQ(failure(), "objects_unchecked");
  loop.run_for(seconds(5));
  EXPECT_EQ(failure(), "objects_lost");
  loop.run(&Scope::close, &background);
}

TEST_F(LostState, ANewLeaderIsNotHealthyBeforeItHasReadTheLastSearch) {
  add_scratch_pool();
  control::ClusterMap map = world.client.map();
  map.pools.back().code = {.data = 2, .parity = 2};
  ++map.epoch;
  world.client.set_map(std::move(map));
  LossWatch watch(base, [] { return uint64_t{0}; }, [](engine::GroupId) { return std::optional<uint64_t>(); });
  EXPECT_EQ(watch.alarm().value_or(Alarm()).code, "objects_unchecked");
  background.spawn(&LossWatch::run, &watch);
  loop.run_for(milliseconds(500));
  EXPECT_FALSE(watch.alarm());
  loop.run(&Scope::close, &background);
}

TEST_F(LostState, AFollowerReadsTheLastSearchOnlyOnceItLeadsAndIsAsked) {
  add_scratch_pool();
  control::ClusterMap map = world.client.map();
  map.pools.back().code = {.data = 2, .parity = 2};
  ++map.epoch;
  world.client.set_map(std::move(map));
  world.client.set_remote({system});
  uint64_t looks = 0;
  LossWatch watch(base, [] { return uint64_t{0}; }, [&](engine::GroupId) { return std::optional(++looks); });
  background.spawn(&LossWatch::run, &watch);
  loop.run_for(seconds(5));
  EXPECT_EQ(looks, 0U);
  world.client.set_remote({});
  loop.run(&LossWatch::refresh, &watch);
  EXPECT_FALSE(watch.alarm());
  loop.run(&Scope::close, &background);
}

TEST_F(LostState, ANodeThatReturnsAsksForANewSearchIfObjectsAreLost) {
  kv::Batch mark;
  mark.mutations.push_back({std::string(keys::kLossSearched), "0 lost"});
  ASSERT_TRUE(
      run(&client::Client::kv_batch, &world.client, system, mark, mem::Purpose::internal, client::CallContext{}));
  world.client.set_remote({system});
  LossWatch watch(base, [] { return uint64_t{0}; }, [](engine::GroupId) { return std::optional<uint64_t>(); });
  background.spawn(&LossWatch::run, &watch);
  loop.run_for(seconds(7));
  EXPECT_TRUE(world.client.contents(system).contains(std::string(keys::kLossSuspected)));
  loop.run(&Scope::close, &background);
}

TEST_F(LostState, ASearchEndsAlthoughItMissedAChangeOfTheRequest) {
  const auto store_mark = [&](std::string_view key, const char* value) {
    kv::Batch mark;
    mark.mutations.push_back({std::string(key), value});
    return run(&client::Client::kv_batch, &world.client, system, mark, mem::Purpose::internal, client::CallContext{});
  };
  add_scratch_pool();
  ASSERT_TRUE(store_mark(keys::kLossSearched, "0 lost"));
  world.client.set_leaderless({*scratch.begin()});
  LossWatch watch(base, [] { return uint64_t{0}; }, [](engine::GroupId) { return std::optional<uint64_t>(1); });
  background.spawn(&LossWatch::run, &watch);
  loop.run_for(seconds(30));
  EXPECT_EQ(watch.alarm().value_or(Alarm()).code, "objects_unchecked");
  EXPECT_TRUE(store_mark(keys::kLossSuspected, "later"));
  world.client.set_leaderless({});
  loop.run_for(seconds(60));
  EXPECT_FALSE(watch.alarm());
  loop.run(&Scope::close, &background);
}

TEST_F(LostState, ABucketThatMayHaveLockedObjectsKeepsItsName) {
  enable_object_lock();
  fill(24);
  split_all({.versions = 16});
  for (const Id128& id : range_ids("b")) {
    if (world.client.group_of_key(id) == system) continue;
    world.client.set_leaderless({world.client.group_of_key(id)});
    EXPECT_EQ(wait(&Store::remove_lost_bucket).code(), Errc::permission_denied);
  }
  world.client.set_leaderless({});
}

TEST_F(LostState, RemovingANewBucketKeepsTheNoteOfALostOneWithItsName) {
  add_scratch_pool();
  for (const engine::GroupId group : scratch) world.client.recover(group, {});
  ASSERT_TRUE(run(&Store::add_bucket, store.get(), BucketInfo{.name = "tmp", .pool = "scratch"}, BucketConfig{},
                  CallContext{}));
  ASSERT_TRUE(run(&Store::remove_bucket, store.get(), std::string("tmp"), CallContext{}));
  EXPECT_TRUE(world.client.contents(system).contains(std::string(keys::kLostBuckets) + "tmp"));
}

TEST_F(LostState, LifecycleGoesOnBeforeAndBehindAnUnavailableRange) {
  fill(40);
  for (size_t i = 0; i < 40; ++i) upload_parts(key_of(i));
  split_all({.versions = 16});
  const std::vector<Id128> ids = range_ids("b");
  const auto middle = std::ranges::find_if(ids, [&](Id128 id) {
    return world.client.group_of_key(id) != system &&
           world.client.group_of_key(id) != world.client.group_of_key(ids[0]);
  });
  ASSERT_LT(middle, ids.end() - 1);
  const engine::GroupId dead = world.client.group_of_key(*middle);
  ASSERT_TRUE(configure(
      [](BucketConfig& config) { config.lifecycle = {{.enabled = true, .expire_days = 1, .abort_upload_days = 1}}; }));
  world.wall.offset = kTestDay * 3;
  world.client.set_leaderless({dead});
  world.client.set_remote({dead});
  split_all({});
  world.client.set_leaderless({});
  for (const Id128& id : ids) {
    const size_t left = records(keys::object(id, "")) + records(keys::upload_prefix(id, ""));
    EXPECT_EQ(left > 0, world.client.group_of_key(id) == dead);
  }
}

TEST_F(LostState, ExpiryGoesOnBehindABucketThatIsUnavailable) {
  const Attributes expires{.delete_at_unix_s = world.wall.unix_ns() / seconds(1).ns + 1000};
  for (size_t i = 0; i < 4; ++i) write(key_of(i), "x", expires);
  add_scratch_pool();
  // What a later range of that bucket has, if it shares this group.
  const kv::Batch entry{.conditions = {}, .mutations = {{keys::expiry(1, Id128{{1}}, "key"), "tmp"}}};
  ASSERT_TRUE(run(&client::Client::kv_batch, &world.client, world.client.group_of_key(range_ids("b").front()), entry,
                  mem::Purpose::client, client::CallContext{}));
  world.client.set_missing(scratch);
  world.wall.offset = kTestDay;
  start_splitter({}, seconds(3600));
  loop.run_for(seconds(10));
  EXPECT_EQ(records(keys::kObjects), 0U);
}

TEST_F(LostState, ASweepLeavesOutOnlyTheChunksOfAGroupWithoutAnIndex) {
  add_scratch_pool();
  for (size_t i = 0; i < 8; ++i) ASSERT_TRUE(put_in("tmp", key_of(i)));
  const engine::GroupId index = world.client.group_of_key(range_ids("tmp").front());
  scratch.erase(index);
  const engine::GroupId dead = *scratch.begin();
  size_t left = 8;
  for (uint32_t i = 0; i < 32; ++i) {
    const engine::ChunkId orphan = DataId::make(1, uint64_t{1} << 56 | 999).chunk(i);
    ASSERT_TRUE(
        run(&client::Client::chunk_zero, &world.client, orphan, engine::Extent{0, 4096}, client::CallContext{}));
    left += world.client.group_of_chunk(orphan) == dead ? 1U : 0U;
  }
  JanitorMetrics metrics(world.registry);
  Sweep sweep(base, metrics);
  const auto chunks_after_sweep = [&] {
    (void)run(&Sweep::run, &sweep, Identity{.owner = kNode, .life = Id128{{9}}}, client::CallContext{});
    return world.client.chunks().size();
  };
  world.client.set_leaderless({dead});
  EXPECT_EQ(chunks_after_sweep(), left);
  world.client.set_leaderless({index});
  ASSERT_TRUE(run(&Store::remove_lost_bucket, store.get(), std::string("tmp"), CallContext{}));
  EXPECT_EQ(chunks_after_sweep(), left) << "the bucket may return";
  world.client.set_leaderless({});
  EXPECT_EQ(chunks_after_sweep(), 8U);
}

TEST_F(LostState, TheChunksOfForgottenObjectsAreDeletedOnRequest) {
  add_scratch_pool();
  ASSERT_TRUE(put_in("tmp", "kept"));
  const engine::GroupId index = world.client.group_of_key(range_ids("tmp").front());
  const auto before = world.client.contents(index);
  ASSERT_TRUE(put_in("tmp", "forgotten"));
  reopen();
  world.client.recover(index, before);
  JanitorMetrics metrics(world.registry);
  Sweep sweep(base, metrics);
  const auto report = run(&Sweep::check, &sweep, Identity{}, std::vector<Id128>(), client::CallContext{}).value();
  EXPECT_TRUE(run(&Sweep::delete_orphans, &sweep, report, client::CallContext{}));
  EXPECT_EQ(world.client.chunks().size(), 1U);
  EXPECT_TRUE(get_in("tmp", "kept"));
}

TEST_F(LostState, AnObjectWithHalfAChunkIsLost) {
  ASSERT_TRUE(put_in("b", "key"));
  const engine::ChunkId chunk = world.client.chunks().front();
  const engine::GroupId group = world.client.group_of_chunk(chunk);
  world.client.recover(group, world.client.contents(group));
  const auto count_lost = [this] {
    LostObjects finder(base, {});
    return run(&LostObjects::find, &finder).value().lost;
  };
  EXPECT_EQ(count_lost(), 0U);
  ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, chunk, client::CallContext{}));
  ASSERT_TRUE(run(&client::Client::chunk_zero, &world.client, chunk, engine::Extent{0, 4096}, client::CallContext{}));
  EXPECT_EQ(count_lost(), 1U);
}

TEST_F(LostState, ChecksOfManyObjectsWalkTheirRecordsOnce) {
  constexpr size_t kObjects = 300;
  for (size_t i = 0; i < kObjects; ++i) ASSERT_TRUE(put_in("b", std::to_string(i)));
  for (const engine::ChunkId chunk : {world.client.chunks().front(), world.client.chunks().back()})
    ASSERT_TRUE(run(&client::Client::chunk_delete, &world.client, chunk, client::CallContext{}));
  size_t scanned = 0;
  world.client.set_scan_hook([&](const kv::ScanOptions& options, const kv::ScanResult& result) {
    if (options.begin.starts_with(keys::kObjects)) scanned += result.items.size();
  });
  constexpr size_t kRangeBytes = 32 * sizeof(engine::ChunkId);
  LostObjects finder(base, {}, kRangeBytes);
  EXPECT_EQ(run(&LostObjects::find, &finder).value().lost, 2U);
  EXPECT_EQ(scanned, kObjects);
  JanitorMetrics metrics(world.registry);
  Sweep sweep(base, metrics, kRangeBytes);
  const auto report = run(&Sweep::check, &sweep, Identity{}, std::vector<Id128>(), client::CallContext{}).value();
  EXPECT_EQ(report.referenced, kObjects - 2);
  EXPECT_EQ(scanned, 2 * kObjects);
  world.client.set_scan_hook({});
}

TEST_F(LostState, NoKeysAreReportedOfABucketThatIsGone) {
  fill(60);
  split_all({.versions = 16});
  const std::vector<Id128> ids = range_ids("b");
  for (const Id128& id : {ids.front(), ids.back()}) world.client.recover(world.client.group_of_key(id), {});
  ASSERT_GT(records(keys::kBucketStates), 0U);
  LostObjects finder(base, {});
  EXPECT_TRUE(run(&LostObjects::find, &finder).value().keys.empty());
}

TEST_F(LostState, ASplitWaitsForAllReplicasOfItsTarget) {
  fill(24);
  const auto all = world.client.all_groups();
  world.client.set_lagging({all.begin(), all.end()});
  split_all({.versions = 16});
  EXPECT_EQ(records(keys::kBucketStates), 1U);
  world.client.set_lagging({});
  split_all({.versions = 16});
  EXPECT_EQ(ranges(), 2U);
}

TEST_F(LostState, UsageIsCountedAgainWithVersionsAndBesideWrites) {
  fill(2400);
  set_versioning(Versioning::enabled);
  for (size_t i = 0; i < 2400; i += 40) {
    write(key_of(i), "second");
    hide(key_of(i + 1));
    ASSERT_TRUE(erase({key_of(i + 2), write(key_of(i + 2), "gone")}));
  }
  const engine::GroupId first = world.client.group_of_key(range_ids("b").front());
  const auto before = world.client.contents(first);
  write("last", "counted in the first range, and then moved");
  split_all({.versions = 2300});
  Usage expected = used();
  reopen();
  world.client.recover(first, before);
  start_splitter({}, milliseconds(100));
  for (size_t i = 0; i < 1200; ++i) write(key_of(i * 7 % 2400) + "+", "x");
  expected += {1200, 1200, 1200, 1200};
  loop.run_for(seconds(1));
  EXPECT_EQ(used(), expected);
}

TEST_F(LostState, ABucketThatTheDirectoryHasForgottenReturns) {
  const auto before = world.client.contents(system);
  add_scratch_pool();
  ASSERT_TRUE(put_in("tmp", "key"));
  reopen();
  world.client.recover(system, before);
  ASSERT_EQ(get_in("tmp", "key").code(), Errc::not_found);
  start_splitter({}, seconds(3600));
  loop.run_for(seconds(5));
  EXPECT_TRUE(get_in("tmp", "key"));
}

TEST_F(LostState, WritesAfterASplitOutliveTheLossOfItsSourcesChanges) {
  fill(24);
  const engine::GroupId first = world.client.group_of_key(range_ids("b").front());
  const auto before = world.client.contents(first);
  split_all({.versions = 16});
  set_versioning(Versioning::suspended);
  set_versioning(Versioning::enabled);
  write(key_of(23), "new");
  world.client.recover(first, before);
  loop.run_for(seconds(1));
  EXPECT_EQ(read(key_of(23)).value_or("failed"), "new");
  write(key_of(23), "newer");
  EXPECT_EQ(current().size(), 24U);
}

TEST_F(LostState, ABucketIsRemovedWhileItsPoolIsDeadOrAfterItBeganEmpty) {
  add_scratch_pool();
  ASSERT_TRUE(put_in("tmp", "key"));
  const auto remove_lost = [this] {
    return run(&Store::remove_lost_bucket, store.get(), std::string("tmp"), CallContext{});
  };
  EXPECT_EQ(remove_lost().code(), Errc::condition_failed);
  world.client.set_leaderless(scratch);
  EXPECT_TRUE(remove_lost());
  EXPECT_EQ(records(keys::kBuckets), 1U);
  world.client.set_leaderless({});
  split_all({});
  EXPECT_TRUE(get_in("tmp", "key")) << "the pool was not lost after all";
  for (const engine::GroupId group : scratch) world.client.recover(group, {});
  EXPECT_TRUE(run(&Store::remove_bucket, store.get(), std::string("tmp"), CallContext{}));
  EXPECT_EQ(records(keys::kBuckets), 1U);
}

TEST_F(LostState, DeletesGoOnBesideUnavailableGroups) {
  add_scratch_pool();
  for (size_t i = 0; i < 100; ++i) {
    for (const std::string bucket : {"tmp", "b"}) {
      ASSERT_TRUE(put_in(bucket, key_of(i)));
      ASSERT_TRUE(run(&Store::remove, store.get(), bucket, ObjectName(key_of(i)), WriteConditions{}, CallContext{}));
    }
  }
  scratch.erase(world.client.group_of_key(range_ids("tmp").front()));
  world.client.set_leaderless(scratch);
  reap_for(seconds(40));
  for (const auto& chunk : world.client.chunks()) ASSERT_TRUE(scratch.contains(world.client.group_of_chunk(chunk)));
  world.client.set_leaderless({});
  reap_for(seconds(40));
  EXPECT_TRUE(world.client.chunks().empty());
}

TEST_F(LostState, SweepsAndChecksLeaveOutADeadPoolAndKeepItsData) {
  add_scratch_pool();
  for (size_t i = 0; i < 8; ++i) ASSERT_TRUE(put_in("tmp", key_of(i)));
  const engine::ChunkId orphan = DataId::make(1, 999).chunk(0);
  ASSERT_TRUE(run(&client::Client::chunk_zero, &world.client, orphan, engine::Extent{0, 4096}, client::CallContext{}));
  world.client.set_leaderless({world.client.group_of_key(range_ids("tmp").front())});
  JanitorMetrics metrics(world.registry);
  Sweep sweep(base, metrics);
  const Identity next_life{.owner = kNode, .life = Id128{{9}}};
  const auto report = run(&Sweep::check, &sweep, next_life, std::vector<Id128>(), client::CallContext{}).value();
  EXPECT_EQ(report.orphans, 1U);
  EXPECT_EQ(report.skipped_pools, Lines{"scratch"});
  LostObjects finder(base, {});
  EXPECT_EQ(run(&LostObjects::find, &finder).value().hidden_groups, 1U);
  EXPECT_EQ(run(&Sweep::run, &sweep, next_life, client::CallContext{}).code(), Errc::unavailable);
  EXPECT_EQ(chunks_in_default_pool(), 0);
  world.client.set_leaderless({});
  EXPECT_TRUE(run(&Sweep::run, &sweep, next_life, client::CallContext{}));
  EXPECT_EQ(records(keys::kSessions), 0U);
  EXPECT_EQ(world.client.chunks().size(), 8U);
}

TEST_F(LostState, AnObjectWithoutItsTableOfPartsIsLost) {
  const std::string id = upload_parts("key");
  ASSERT_TRUE(wait(&Store::complete_upload, "key", id, ObjectStore::Completion{.parts = {{.number = 1, .etag = "e"}}}));
  const engine::GroupId group = world.client.group_of_key(range_ids("b").front());
  auto left = world.client.contents(group);
  ASSERT_EQ(std::erase_if(left, [](const auto& item) { return item.first.starts_with(keys::kTables); }), 1U);
  world.client.recover(group, left);
  EXPECT_EQ(lost_objects(), 1U);
  EXPECT_EQ(get_in("b", "key").code(), Errc::corrupt);
}

TEST_F(LostState, AnObjectWhoseEncryptionKeyIsForgottenIsLost) {
  ASSERT_TRUE(configure([](BucketConfig& config) { config.encryption.mode = EncryptionMode::managed; }));
  write("old", "x");
  reopen();
  auto left = world.client.contents(system);
  ASSERT_EQ(left.erase(std::string(keys::kEncryptionKeys)), 1U);
  world.client.recover(system, left);
  EXPECT_EQ(lost_objects(), 1U);
  write("new", "x");
  EXPECT_EQ(lost_objects(), 1U);
}

}  // namespace
}  // namespace cairn::object
