// The object layer after a group has gone back, and beside a pool that is unavailable.
#include "control/pools.h"
#include "object/index/split_test_fixture.h"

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

}  // namespace
}  // namespace cairn::object
