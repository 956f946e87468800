#include "control/pools.h"

#include <gtest/gtest.h>

#include "base/rng.h"

namespace cairn::control {
namespace {

ClusterMap map_with_groups(uint32_t groups) {
  const Id128 node{{1}};
  return *make_single_node_map(Id128{{9}}, {.id = node, .name = "n", .address = "a"},
                               {{.id = Id128{{2}}, .node = node, .shards = 2}}, groups);
}

engine::ChunkId random_chunk(Rng& rng, PoolId pool) {
  engine::ChunkId chunk = Id128::random(rng);
  if (rng.below(2) == 0) {
    chunk.bytes[0] = VersionedChunk::tag_of(pool);
  } else {
    chunk.bytes[0] = 0;
    chunk.bytes[kObjectPoolByte] = pool.value;
  }
  return chunk;
}

TEST(Pools, TheDefaultPoolPlacesChunksAndKeysAsFormat1Did) {
  SeededRng rng(1);
  for (const uint32_t groups : {1U, 3U, 16U, 20U, 4095U}) {
    const ClusterMap after = map_with_groups(groups);
    ASSERT_TRUE(after.check());
    for (uint32_t group = 0; group < groups; ++group) {
      const engine::HashRange range = after.groups[group].range;
      EXPECT_EQ(uint64_t{range.first} * groups >> 32, group);
      EXPECT_EQ(uint64_t{range.last} * groups >> 32, group);
    }
    for (int i = 0; i < 1000; ++i) {
      const engine::ChunkId chunk = random_chunk(rng, kDefaultPool);
      ASSERT_EQ(after.group_of_chunk(chunk), group_of_chunk(chunk, groups));
      ASSERT_EQ(after.group_of_key(chunk), group_named_by(chunk).value_or(group_of(chunk, groups)));
    }
  }
}

TEST(Pools, ASplitMovesOnlyChunksOfTheParent) {
  SeededRng rng(2);
  ClusterMap map = map_with_groups(3);
  for (int split = 0; split < 40; ++split) {
    const ClusterMap before = map;
    const engine::GroupId parent(static_cast<uint32_t>(rng.below(map.group_count())));
    const engine::GroupId child = split_group(map, parent);
    ++map.epoch;
    ASSERT_EQ(*ClusterMap::decode(map.encode()), map);
    for (int i = 0; i < 200; ++i) {
      const engine::ChunkId chunk = random_chunk(rng, kDefaultPool);
      const engine::GroupId group = map.group_of_chunk(chunk);
      ASSERT_EQ(group == child ? parent : group, before.group_of_chunk(chunk));
      ASSERT_TRUE(map.holds(group, chunk));
      ASSERT_FALSE(map.holds(parent, chunk) && map.holds(child, chunk));
      ASSERT_EQ(map.group_of_key(chunk), before.group_of_key(chunk));
    }
  }
}

TEST(Pools, IdsStayInTheirPool) {
  SeededRng rng(3);
  ClusterMap map = map_with_groups(4);
  const ClusterMap before = map;
  const PoolId fast = add_pool(map, {.name = "fast", .domain = FailureDomain::rack, .device_class = "nvme"},
                               {3, map.groups[0].replicas});
  ++map.epoch;
  ASSERT_EQ(*ClusterMap::decode(map.encode()), map);
  EXPECT_EQ(find_pool(map, "fast"), fast);
  EXPECT_EQ(find_pool(before, "fast"), std::nullopt);
  for (int i = 0; i < 200; ++i) {
    const engine::ChunkId chunk = random_chunk(rng, fast);
    EXPECT_EQ(map.find_group(map.group_of_chunk(chunk))->pool, fast);
    EXPECT_FALSE(before.holds(before.group_of_chunk(chunk), chunk));
    const Id128 bucket = new_keyed_id(map, fast, Id128::random(rng));
    EXPECT_EQ(pool_of_keyed_id(map, bucket), fast);
    EXPECT_EQ(pool_of_keyed_id(before, bucket), std::nullopt);
  }
}

TEST(Pools, AMapWithAGapInItsRangesIsRejected) {
  ClusterMap map = map_with_groups(4);
  --map.groups[1].range.last;
  EXPECT_EQ(ClusterMap::decode(map.encode()).code(), Errc::corrupt);
}

}  // namespace
}  // namespace cairn::control
