#include "control/balance.h"

#include <gtest/gtest.h>

#include <map>
#include "base/units.h"
#include "control/pools.h"
#include "control/topology.h"

namespace cairn::control {
namespace {

constexpr Id128 kBalancedNode{{1}};

// A node whose groups really move.
struct Node {
  ClusterMap map;
  std::vector<uint64_t> group_bytes;
  std::map<Id128, uint64_t> shard_bytes;
  uint64_t moved = 0;

  static Id128 device(uint8_t number) { return Id128{{9, number}}; }

  Node(std::vector<uint32_t> shards, uint64_t bytes, uint32_t groups = 16) : group_bytes(groups) {
    std::vector<DeviceEntry> devices;
    for (const uint32_t count : shards) {
      devices.push_back({.id = device(static_cast<uint8_t>(devices.size())), .node = kBalancedNode, .shards = count});
      shard_bytes[devices.back().id] = bytes;
    }
    map = *make_single_node_map(Id128{{8}}, {.id = kBalancedNode, .name = "n", .address = "a:1"}, devices, groups);
  }
  void add(uint8_t number, uint32_t shards, uint64_t bytes) {
    map.devices.push_back(
        {.id = device(number), .node = kBalancedNode, .shards = shards, .first_shard = map.next_shard(kBalancedNode)});
    shard_bytes[device(number)] = bytes;
  }

  Load load() const {
    Load load{.shards = {}, .group_bytes = group_bytes};
    for (const DeviceEntry& entry : map.devices) {
      for (uint32_t shard = 0; shard < entry.shards; ++shard) {
        const ReplicaEntry place{.device = entry.id, .shard = shard};
        uint64_t used = 0;
        for (size_t group = 0; group < map.groups.size(); ++group) {
          if (map.groups[group].replicas.front() == place) used += group_bytes[group];
        }
        const uint64_t total = shard_bytes.at(entry.id);
        load.shards.push_back({.place = place, .total_bytes = total, .free_bytes = total - std::min(total, used)});
      }
    }
    return load;
  }
  // Until nothing is left to do; the last answer's code.
  Errc settle() {
    for (int moves = 0; moves < 400; ++moves) {
      const auto move = next_move(map, load());
      if (!move) return move.code();
      if (!*move) return Errc::ok;
      ReplicaEntry& place = map.groups[(*move)->group.value].replicas.front();
      EXPECT_NE(place, (*move)->to);
      place = (*move)->to;
      ++moved;
    }
    ADD_FAILURE() << "it never ends";
    return Errc::unknown;
  }
  int groups_on(uint8_t number) const {
    int count = 0;
    for (const GroupEntry& group : map.groups) count += group.replicas.front().device == device(number) ? 1 : 0;
    return count;
  }
  double fill(uint8_t number) const {
    uint64_t used = 0;
    for (size_t group = 0; group < map.groups.size(); ++group) {
      if (map.groups[group].replicas.front().device == device(number)) used += group_bytes[group];
    }
    return static_cast<double>(used) /
           static_cast<double>(shard_bytes.at(device(number)) * map.find_device(device(number))->shards);
  }
};

TEST(Balance, LeavesAloneWhatIsEven) {
  Node node({8}, 1000 * kMiB);
  EXPECT_EQ(node.settle(), Errc::ok);
  node = Node({8, 8}, 1000 * kMiB);
  EXPECT_EQ(node.settle(), Errc::ok);
  EXPECT_EQ(node.moved, 0u);
}

TEST(Balance, SpreadsEmptyGroupsToANewDevice) {
  Node node({16}, 1000 * kMiB);
  node.add(1, 16, 1000 * kMiB);
  EXPECT_EQ(node.settle(), Errc::ok);
  EXPECT_EQ(node.groups_on(0), 8);
  EXPECT_EQ(node.moved, 8u) << "not one more than needed";
}

TEST(Balance, FillsDevicesOfDifferentSizesEvenly) {
  Node node({8}, 1000 * kMiB, 200);
  for (size_t group = 0; group < 200; ++group) node.group_bytes[group] = (20 + group % 10) * kMiB;
  node.add(1, 8, 3000 * kMiB);
  EXPECT_EQ(node.settle(), Errc::ok);
  EXPECT_NEAR(node.fill(0), node.fill(1), 0.03);
  EXPECT_LT(node.moved, 160u);
}

TEST(Balance, SpreadsSplitGroupsOverAllShards) {
  Node node({16}, 1000 * kMiB, 16);
  for (uint32_t count = 16; count < 192; count *= 2) {
    for (uint32_t group = 0; group < count && node.map.group_count() < 192; ++group)
      split_group(node.map, engine::GroupId(group));
  }
  node.group_bytes.resize(192);
  node.add(1, 16, 1000 * kMiB);
  node.add(2, 16, 1000 * kMiB);
  EXPECT_EQ(node.settle(), Errc::ok);
  std::map<std::pair<Id128, uint32_t>, double> shares;
  for (uint32_t group = 0; group < 192; ++group) {
    const ReplicaEntry& place = node.map.groups[group].replicas.front();
    shares[{place.device, place.shard}] += share_of(node.map, engine::GroupId(group));
  }
  ASSERT_EQ(shares.size(), 48U);
  for (const auto& [place, share] : shares) EXPECT_NEAR(share, 1.0 / 48, 1.0 / 128);
  EXPECT_LE(node.moved, 141U) << "two thirds of the groups, and 10 %";
}

TEST(Balance, KeepsAPoolOnItsClass) {
  Node node({2, 2}, 1000 * kMiB);
  node.map.devices[1].device_class = "ssd";
  add_pool(node.map, {.name = "fast", .device_class = "ssd"},
           std::vector(4, std::vector{ReplicaEntry{Node::device(0), 0}}));
  node.group_bytes.resize(20);
  EXPECT_EQ(node.settle(), Errc::ok);
  for (const engine::GroupId group : node.map.pools[1].groups)
    EXPECT_EQ(node.map.locate(group)->device, Node::device(1));
  EXPECT_EQ(node.moved, 4U);
  EXPECT_EQ(homes_after_loss(node.map, node.load(), Node::device(1)).code(), Errc::no_space);
}

TEST(Balance, EmptiesADrainingDevice) {
  Node node({4, 4, 4}, 1000 * kMiB);
  for (uint64_t& bytes : node.group_bytes) bytes = 100 * kMiB;
  node.map.devices[1].draining = true;
  EXPECT_EQ(node.settle(), Errc::ok);
  EXPECT_EQ(node.groups_on(1), 0);
  EXPECT_EQ(node.groups_on(0), 8);
}

TEST(Balance, SaysWhenADrainFitsNowhere) {
  Node node({4, 1}, 1000 * kMiB);
  for (uint64_t& bytes : node.group_bytes) bytes = 200 * kMiB;
  node.map.devices[0].draining = true;
  EXPECT_EQ(node.settle(), Errc::no_space);
  EXPECT_GT(node.groups_on(0), 0);
  EXPECT_LE(node.fill(1), 1);
}

TEST(Balance, WhatFitsNowhereKeepsNothingElseFromMoving) {
  Node node({4, 4}, 1000 * kMiB);
  for (uint64_t& bytes : node.group_bytes) bytes = 10 * kMiB;
  node.map.devices[0].draining = true;
  Load load = node.load();
  const auto largest = (*next_move(node.map, load))->group;
  load.copy_bytes.resize(16);
  load.copy_bytes[largest.value] = 2000 * kMiB;
  const auto move = next_move(node.map, load);
  ASSERT_TRUE(move && *move);
  EXPECT_NE((*move)->group, largest);
  load.pinned.assign(16, true);
  load.pinned[largest.value] = false;
  EXPECT_EQ(next_move(node.map, load).code(), Errc::no_space);
}

TEST(Balance, LeavesPinnedGroupsWhereTheyAre) {
  Node node({4, 4}, 1000 * kMiB);
  node.map.devices[0].draining = true;
  Load load = node.load();
  load.pinned.assign(16, true);
  EXPECT_FALSE(*next_move(node.map, load));
  load.pinned[9] = false;
  EXPECT_EQ((*next_move(node.map, load))->group, engine::GroupId(9));
}

TEST(Balance, PutsNothingOnAFailedDevice) {
  Node node({4}, 1000 * kMiB);
  node.add(1, 4, 1000 * kMiB);
  Load load = node.load();
  for (Load::Shard& shard : load.shards) shard.healthy = shard.place.device == Node::device(0);
  EXPECT_FALSE(*next_move(node.map, load));
  node.map.devices[0].draining = true;
  EXPECT_EQ(next_move(node.map, load).code(), Errc::no_space);
}

TEST(Balance, GroupsOfALostDeviceAreSpread) {
  Node node({2, 2, 2, 2}, 100 * kMiB);
  node.map.devices[2].draining = true;
  Load load = node.load();
  for (Load::Shard& shard : load.shards) {
    if (shard.place == ReplicaEntry{Node::device(1), 0}) shard.healthy = false;
  }
  const auto homes = homes_after_loss(node.map, load, Node::device(0));
  ASSERT_TRUE(homes);
  ASSERT_EQ(homes->size(), 4u);  // of 16 groups on 8 shards
  std::map<std::pair<Id128, uint32_t>, int> got;
  for (const Move& home : *homes) {
    EXPECT_EQ(node.map.groups[home.group.value].replicas.front().device, Node::device(0));
    ++got[{home.to.device, home.to.shard}];
  }
  // Not to the drained one, nor to the broken shard.
  EXPECT_EQ(got.size(), 3u);
  EXPECT_TRUE(got.contains({Node::device(1), 1}));
  EXPECT_TRUE(got.contains({Node::device(3), 0}));
  EXPECT_TRUE(got.contains({Node::device(3), 1}));

  const Node alone({2}, 100 * kMiB);
  EXPECT_EQ(homes_after_loss(alone.map, alone.load(), Node::device(0)).code(), Errc::no_space);
}

}  // namespace
}  // namespace cairn::control
