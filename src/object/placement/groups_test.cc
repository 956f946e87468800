// Pools of buckets, and groups that appear while the object layer works.
#include "object/placement/groups.h"

#include <algorithm>
#include <set>

#include "control/pools.h"
#include "object/keys.h"
#include "object/lost_objects.h"
#include "object/sweep.h"
#include "object/testing/store_test_fixture.h"

namespace cairn::object {
namespace {

using GroupCall = client::MemoryClient::Operation;

class GroupsTest : public StoreTest {
 public:
  void edit_map(const std::function<void(control::ClusterMap&)>& edit) {
    control::ClusterMap map = world.client.map();
    edit(map);
    ++map.epoch;
    world.client.set_map(std::move(map));
  }
  control::PoolId add_pool(const std::string& name, size_t groups) {
    edit_map([&](control::ClusterMap& map) {
      control::add_pool(map, {.name = name}, std::vector(groups, map.groups[0].replicas));
    });
    return *control::find_pool(world.client.map(), name);
  }
  Result<BucketInfo> create(std::string name, std::string pool) {
    return run(&Store::add_bucket, store.get(), BucketInfo{.name = std::move(name), .pool = std::move(pool)},
               BucketConfig{}, CallContext{});
  }
  Result<ObjectInfo> put_into(std::string bucket, std::string key) {
    return run(&put, &world, store.get(), std::move(bucket), std::move(key), pattern(kChunkedBytes, 1),
               WriteConditions{});
  }
  // Its chunk is stored, and no record refers to it.
  std::unique_ptr<Writer> uncommitted(std::string bucket) {
    auto writer = *run(&Store::put, store.get(), std::move(bucket), std::string("open"), CallContext{});
    EXPECT_TRUE(run(&write_all, &world.pool, writer.get(), pattern(64 << 10, 2), size_t{1} << 20));
    loop.run_for(milliseconds(1));
    return writer;
  }
  Result<void> sweep_store() { return run(&Sweep::run, &sweep, Identity{kNode, Id128{{9}}}, client::CallContext{}); }
  // Splits a random group before some of the calls of this kind.
  void split_during(GroupCall kind) {
    world.client.set_fault_hook([this, kind](GroupCall call) {
      if (call == kind && world.client.group_count() < 60 && loop.rng().chance(1, 2)) {
        const engine::GroupId parent(static_cast<uint32_t>(loop.rng().below(world.client.group_count())));
        edit_map([&](control::ClusterMap& map) { control::split_group(map, parent); });
      }
      return client::MemoryClient::Fault::none;
    });
  }

  JanitorMetrics metrics{world.registry};
  Scope background{loop};
  Base base{.loop = loop, .client = world.client, .wall = world.wall, .background = background};
  Sweep sweep{base, metrics};
};

TEST_F(GroupsTest, ABucketKeepsItsIndexAndDataInItsPool) {
  const control::PoolId fast = add_pool("fast", 4);
  EXPECT_EQ(create("c", "fast")->pool, "fast");
  for (int i = 0; i < 20; ++i) ASSERT_TRUE(put_into("c", std::to_string(i)));
  const control::ClusterMap& map = world.client.map();
  for (const engine::ChunkId chunk : world.client.chunks())
    EXPECT_EQ(map.groups[map.group_of_chunk(chunk).value].pool, fast);
  EXPECT_EQ(control::pool_of_keyed_id(map, (*run(&Store::find_bucket, store.get(), "c", CallContext{}))->id), fast);
  ASSERT_TRUE(put_into("b", "key"));
  EXPECT_EQ(control::pool_of(world.client.chunks().front()), control::kDefaultPool);

  const auto listed = *run(&Store::list_buckets, store.get(), CallContext{});
  EXPECT_EQ(listed.at(0).pool, "default");
  EXPECT_EQ(listed.at(1).pool, "fast");
  const Error refused = create("d", "slow").error();
  EXPECT_TRUE(is_unknown_pool(refused));
  EXPECT_EQ(refused.message(), "no pool 'slow'; choose one of: default, fast");
}

TEST_F(GroupsTest, NewBucketsUseGroupsThatSplitsHaveAdded) {
  edit_map([](control::ClusterMap& map) {
    for (uint32_t group = 0; group < 16; ++group) control::split_group(map, engine::GroupId(group));
  });
  size_t in_new_groups = 0;
  for (int i = 0; i < 40; ++i) {
    ASSERT_TRUE(create("c" + std::to_string(i), ""));
    const Id128 id = (*run(&Store::find_bucket, store.get(), "c" + std::to_string(i), CallContext{}))->id;
    in_new_groups += world.client.group_of_key(id).value >= 16 ? 1 : 0;
  }
  EXPECT_GT(in_new_groups, 8u);
}

TEST_F(GroupsTest, ANewSessionProbesFewGroupsAndStillAvoidsAMissingDevice) {
  add_pool("large", 2000);
  ASSERT_TRUE(create("c", "large"));
  const engine::GroupId index =
      world.client.group_of_key((*run(&Store::find_bucket, store.get(), "c", CallContext{}))->id);
  std::set<engine::GroupId> missing;
  for (uint32_t group = 16; group < world.client.group_count(); group += 4) missing.emplace(group);
  missing.erase(index);
  world.client.set_missing(missing);
  const uint64_t before = world.client.calls(GroupCall::kv_batch);
  ASSERT_TRUE(put_into("c", "first"));
  EXPECT_LT(world.client.calls(GroupCall::kv_batch) - before, 120u);
  for (int i = 0; i < 20; ++i) EXPECT_TRUE(put_into("c", std::to_string(i)));
}

TEST_F(GroupsTest, ASweepFindsChunksThatSplitsMoveMeanwhile) {
  add_pool("fast", 2);
  ASSERT_TRUE(create("c", "fast"));
  std::vector<std::unique_ptr<Writer>> writers;
  for (int i = 0; i < 30; ++i) {
    ASSERT_TRUE(put_into(i % 2 == 0 ? "b" : "c", std::to_string(i)));
    writers.push_back(uncommitted(i % 2 == 0 ? "b" : "c"));
  }
  split_during(GroupCall::chunk_list);
  ASSERT_TRUE(sweep_store());
  EXPECT_GT(world.client.group_count(), 25u);
  EXPECT_EQ(metrics.swept_chunks.value(), 30u);
  EXPECT_EQ(world.client.chunks().size(), 30u);
}

TEST_F(GroupsTest, ChunksAreListedOnceWhileGroupsSplit) {
  for (int i = 0; i < 60; ++i) ASSERT_TRUE(put_into("b", std::to_string(i)));
  split_during(GroupCall::chunk_list);
  const auto range = run(&ChunkRange::list, std::cref(base), engine::ChunkId{}, last_chunk(), size_t{10'000},
                         ChunkRange::Missing::is_an_error, client::CallContext{});
  ASSERT_EQ(range->chunks.block_count(), 1u);
  EXPECT_EQ(range->chunks.block(0), world.client.chunks());
}

TEST_F(GroupsTest, ASweeperWithAnOlderMapDeletesNothing) {
  const control::ClusterMap older = world.client.map();
  edit_map([](control::ClusterMap& map) {
    for (uint32_t group = 0; group < 16; ++group) control::split_group(map, engine::GroupId(group));
  });
  const control::ClusterMap newer = world.client.map();
  for (int i = 0; i < 12; ++i) {
    ASSERT_TRUE(create("c" + std::to_string(i), ""));
    ASSERT_TRUE(put_into("c" + std::to_string(i), "key"));
  }
  const auto writer = uncommitted("b");

  world.client.set_map(older);
  EXPECT_EQ(sweep_store().code(), Errc::unavailable);
  LostObjects lost(base, {});
  EXPECT_EQ(run(&LostObjects::find, &lost).code(), Errc::unavailable);
  EXPECT_EQ(world.client.chunks().size(), 13u);

  world.client.set_map(newer);
  ASSERT_TRUE(sweep_store());
  EXPECT_EQ(world.client.chunks().size(), 12u);
  EXPECT_EQ(records("f/"), 0u);
}

}  // namespace
}  // namespace cairn::object
