// ModelVolumes: narrow volumes on a ModelCluster. A volume's bytes and load are even over its window. Time passes in
// ticks of one planner round, and leaders measure as replica::UsageMeter does: anew after each split or election.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "base/rng.h"
#include "cluster/testing/model_cluster.h"
#include "control/windows.h"

namespace cairn::cluster {

class ModelVolumes {
 public:
  static constexpr Duration kTick = seconds(20);
  static constexpr uint64_t kShardBytes = 256 * kGiB;

  struct Volume {
    double bytes = 0;
    double load = 0;
    double clones = 1;  // that share the load
  };

  ModelVolumes(uint32_t nodes, uint32_t shards, uint64_t seed = 1, uint32_t replicas = 3)
      : cluster(16, replicas, shards, kShardBytes), rng(seed) {
    for (uint32_t node = 1; node < nodes; ++node) cluster.add_node(shards, kShardBytes);
    for (control::NodeEntry& node : cluster.map.nodes) node.poll_groups = static_cast<uint16_t>(shards);
    cluster.group_bytes = 0;
    cluster.settle();
    cluster.copies = 0;
  }

  double uniform() { return static_cast<double>(rng.below(1 << 30)) / (1 << 30); }

  // In a random window, which is worse than what the catalog chooses.
  engine::Window add(Volume volume, uint32_t width = 1) {
    auto window = static_cast<engine::Window>(rng.next());
    while (volumes.contains(window)) ++window;
    volumes[window] = volume;
    EXPECT_TRUE(widen_window(cluster.map, control::kDefaultPool, window, width));
    return window;
  }

  // Returns how often the map has changed.
  uint64_t run(int ticks) {
    const uint64_t epoch = cluster.map.epoch;
    for (int tick = 0; tick < ticks; ++tick) {
      measure(kTick);
      const uint32_t groups = cluster.map.group_count();
      cluster.step();
      if (groups != cluster.map.group_count()) measure(Duration());
    }
    return cluster.map.epoch - epoch;
  }
  // Until nothing has changed for longer than the planner waits for a measurement.
  void settle() {
    for (int round = 0; round < 100; ++round) {
      if (run(9) == 0) return;
    }
    ADD_FAILURE() << "the planner never comes to rest";
  }

  std::span<const engine::GroupId> groups_of(engine::Window window) const {
    return groups_of_window(cluster.map, control::kDefaultPool, window);
  }
  // The first replica that is up.
  control::ClusterMap::Location leader_of(engine::GroupId group) const {
    for (const control::ReplicaEntry& place : cluster.map.groups[group.value].replicas) {
      if (const auto at = *cluster.map.locate(place); !cluster.down.contains(at.node)) return at;
    }
    return {};
  }
  std::set<Id128> leaders_of(engine::Window window) const {
    std::set<Id128> nodes;
    for (const engine::GroupId group : groups_of(window)) nodes.insert(leader_of(group).node);
    return nodes;
  }

  // The true load of the busiest node over the mean.
  double load_ratio() const {
    std::map<Id128, double> led;
    double total = 0;
    double most = 0;
    for (const auto& [window, volume] : volumes) {
      total += volume.load;
      for (const engine::GroupId group : groups_of(window))
        most = std::max(most, led[leader_of(group).node] += volume.load * part_of(group));
    }
    return most / total * static_cast<double>(cluster.map.nodes.size());
  }
  // Of the nodes that are up. A replica that is being copied counts in full, and so does its source.
  double fullest_shard() const {
    std::map<std::pair<Id128, uint32_t>, uint64_t> used;
    for (uint32_t group = 0; group < cluster.map.group_count(); ++group) {
      for (const auto& place : cluster.map.groups[group].replicas)
        used[{place.device, place.shard}] += cluster.bytes_of(group);
    }
    uint64_t most = 0;
    for (const auto& [place, bytes] : used) {
      if (!cluster.down.contains(cluster.map.find_device(place.first)->node)) most = std::max(most, bytes);
    }
    return static_cast<double>(most) / kShardBytes;
  }

  ModelCluster cluster;
  SeededRng rng;
  std::map<engine::Window, Volume> volumes;
  double noise = 0;  // in each tick, a volume's load is off by up to this fraction

 private:
  double part_of(engine::GroupId group) const {
    return std::min(1.0, static_cast<double>(cluster.map.range_of(group).size()) / control::kHashesPerWindow);
  }

  void measure(Duration passed) {
    const uint32_t count = cluster.map.group_count();
    std::vector<ModelCluster::Content> before = std::exchange(cluster.contents, decltype(before)(count));
    before.resize(count);
    subjects_.resize(count);
    for (engine::GroupId group; group.value < count; ++group) {
      const auto leader = leader_of(group);
      const std::tuple subject(leader.device, leader.shard, cluster.map.range_of(group));
      if (std::exchange(subjects_[group.value], subject) == subject)
        cluster.contents[group.value].usage.measured_for = before[group.value].usage.measured_for + passed;
    }
    for (const auto& [window, volume] : volumes) {
      const double rate = volume.load * (1 + noise * (2 * uniform() - 1));
      for (const engine::GroupId group : groups_of(window)) {
        auto& [bytes, usage] = cluster.contents[group.value];
        const auto& known = before[group.value].usage.windows;
        const auto old = std::ranges::find(known, window, &control::WindowUsage::window);
        double load = 0;
        if (usage.measured_for > Duration()) {
          load = old == known.end() ? 0 : static_cast<double>(old->load);
          load += (rate * part_of(group) - load) * passed.seconds() / std::min(usage.measured_for.seconds(), 300.0);
        }
        usage.windows.push_back({.window = window,
                                 .bytes = static_cast<uint64_t>(volume.bytes * part_of(group)),
                                 .load = static_cast<uint64_t>(load),
                                 .shared_load = static_cast<uint64_t>(load * (1 - 1 / volume.clones))});
        usage.load += usage.windows.back().load;
        usage.narrow_bytes = bytes += usage.windows.back().bytes;
      }
    }
  }

  std::vector<std::tuple<Id128, uint32_t, engine::HashRange>> subjects_;  // by group
};

}  // namespace cairn::cluster
