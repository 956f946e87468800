// Runs the real control code on a simulated cluster, and prints the figures of docs/operating/sizing.md.
//
//   sizing [NODES [GROUPS]]      1000 and 100000 by default
//
// Only the nodes are simulated: their groups follow the map in the next round, and each node copies the replicas that
// it is given one after the other at kCopyBytesPerSecond. Senders and the network are never the limit.
#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <ctime>
#include <deque>
#include <limits>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/assert.h"
#include "base/rng.h"
#include "base/units.h"
#include "cluster/health.h"
#include "cluster/planner/feasibility.h"
#include "cluster/planner/planner.h"
#include "control/pools.h"
#include "scenarios/cluster/idle_node.h"

namespace cairn::cluster {
namespace {

constexpr uint32_t kNodesPerRack = 20;
constexpr uint32_t kDevicesPerNode = 10;
constexpr uint32_t kShardsPerDevice = 4;
constexpr uint64_t kShardBytes = kTiB;
constexpr uint32_t kReplicas = 3;
constexpr double kFill = 0.5;
constexpr double kCopyBytesPerSecond = 500.0 * kMiB;
constexpr int kMaxRounds = 1000;

double cpu_seconds() { return static_cast<double>(std::clock()) / CLOCKS_PER_SEC; }

class SimulatedCluster {
 public:
  // The groups are as splits leave them: of two sizes.
  SimulatedCluster(uint32_t nodes, uint32_t groups) : rng_(1) {
    map_ = {
        .cluster = Id128::random(rng_), .epoch = 1, .nodes = {}, .devices = {}, .groups = {}, .replicas = kReplicas};
    while (map_.nodes.size() < nodes) add_node();
    stored_bytes_ = kFill * nodes * kDevicesPerNode * kShardsPerDevice * kShardBytes / kReplicas;
    map_.groups.resize(std::bit_floor(groups));
    control::add_default_pool(map_);
    for (uint32_t group = 0; map_.group_count() < groups; ++group) control::split_group(map_, engine::GroupId(group));
    ++map_.epoch;
    map_.pools.front().domain = control::FailureDomain::rack;
    place_all();
  }

  void add_node() {
    const size_t number = map_.nodes.size();
    const Id128 node = Id128::random(rng_);
    const std::string host = fmt::format("10.0.{}.{}", number / 250, number % 250 + 1);
    map_.nodes.push_back({.id = node,
                          .name = node.to_string().substr(0, 8),
                          .address = host + ":9002",
                          .poll_groups = 16,
                          .etcd_client = host + ":9005",
                          .etcd_peer = host + ":9006",
                          .rack = fmt::format("rack{}", number / kNodesPerRack)});
    for (uint32_t device = 0; device < kDevicesPerNode; ++device) {
      map_.devices.push_back({.id = Id128::random(rng_),
                              .node = node,
                              .shards = kShardsPerDevice,
                              .first_shard = device * kShardsPerDevice});
    }
  }

  struct Outcome {
    int rounds = 0;
    double most_cpu_seconds = 0;  // of one round
    double copied_bytes = 0;
    size_t copies = 0;
    double copy_seconds = 0;
  };
  // Until the planner has nothing left to do.
  Outcome settle() {
    Outcome outcome;
    for (; outcome.rounds < kMaxRounds; ++outcome.rounds) {
      const Survey seen = survey();
      const double began = cpu_seconds();
      Plan next = plan(seen, assess(seen));
      outcome.most_cpu_seconds = std::max(outcome.most_cpu_seconds, cpu_seconds() - began);
      if (next.map) {
        adopt(*std::move(next.map), outcome);
      } else if (!finish_copies(outcome)) {
        return outcome;
      }
    }
    ASSERT(false);
    return outcome;
  }

  Survey survey() const {
    Survey seen{.map = map_};
    const control::Topology topology(map_);
    std::vector<NodeReport> reports(map_.nodes.size(), {.epoch = map_.epoch});
    std::vector<uint64_t> used(topology.shard_count());
    for (uint32_t group = 0; group < map_.group_count(); ++group) report_group(topology, group, reports, used);
    for (control::Slot slot; slot.device < map_.devices.size(); ++slot.device) {
      for (slot.shard = 0; slot.shard < kShardsPerDevice; ++slot.shard) {
        reports[topology.node_of(slot)].shards.push_back({.place = topology.entry_of(slot),
                                                          .total_bytes = kShardBytes,
                                                          .used_bytes = used[topology.index_of(slot)]});
      }
    }
    for (uint32_t node = 0; node < map_.nodes.size(); ++node) {
      seen.nodes[map_.nodes[node].id] =
          lost.contains(node) ? NodeObservation{.state = NodeState::out, .silent_for = seen.rebuild_after}
                              : NodeObservation{.state = NodeState::up, .report = std::move(reports[node])};
    }
    return seen;
  }

  const control::ClusterMap& map() const { return map_; }
  double bytes_of(uint32_t group) const { return share_of(map_, engine::GroupId(group)) * stored_bytes_; }

  std::set<uint32_t> lost;  // nodes

 private:
  struct Copy {
    uint32_t group = 0;
    uint32_t member = 0;
    double left_bytes = 0;
  };

  // Each size of group is placed like a new pool, and the planner evens out the sum.
  void place_all() {
    control::ClusterMap empty = map_;
    empty.groups.clear();
    empty.pools.front().groups.clear();
    std::swap(map_, empty);
    const Survey seen = survey();
    std::swap(map_, empty);
    const control::PoolEntry rule{.name = "placed", .domain = control::FailureDomain::rack};
    std::map<uint64_t, std::vector<uint32_t>> by_size;
    for (uint32_t group = 0; group < map_.group_count(); ++group)
      by_size[map_.groups[group].range.size()].push_back(group);
    for (const auto& [size, groups] : by_size) {
      const auto places = place_pool(seen, rule, static_cast<uint32_t>(groups.size()));
      ASSERT(places.has_value());
      for (size_t i = 0; i < groups.size(); ++i) {
        control::GroupEntry& entry = map_.groups[groups[i]];
        entry.replicas = (*places)[i];
        entry.members = {1, 2, 3};
        entry.last_member = kReplicas;
      }
    }
  }

  void report_group(const control::Topology& topology, uint32_t group, std::vector<NodeReport>& reports,
                    std::vector<uint64_t>& used) const {
    const control::GroupEntry& entry = map_.groups[group];
    const auto bytes = static_cast<uint64_t>(bytes_of(group));
    ReplicaReport leader{.group = group, .bytes = bytes, .leads = true, .membership_committed = true};
    NodeReport* leaders_node = nullptr;
    for (size_t i = 0; i < entry.replicas.size(); ++i) {
      const control::Slot slot = topology.slot_of(entry.replicas[i]);
      const uint32_t member = entry.members[i];
      const bool copying = copying_.contains({group, member});
      if (!copying) used[topology.index_of(slot)] += bytes;
      const bool votes = !copying && !entry.is_leaving(member);
      if (votes) leader.voters.push_back(member);
      if (lost.contains(topology.node_of(slot))) continue;
      NodeReport& report = reports[topology.node_of(slot)];
      if (votes && leaders_node == nullptr) {
        leaders_node = &report;
        leader.member = member;
      } else {
        report.replicas.push_back({.group = group, .member = member, .bytes = copying ? 0 : bytes});
      }
    }
    leader.in_sync = leader.voters;
    if (leaders_node != nullptr) leaders_node->replicas.push_back(std::move(leader));
  }

  void adopt(control::ClusterMap next, Outcome& outcome) {
    ASSERT(next.group_count() == map_.group_count());
    for (uint32_t group = 0; group < next.group_count(); ++group) {
      const control::GroupEntry& entry = next.groups[group];
      for (size_t i = 0; i < entry.members.size(); ++i) {
        if (entry.members[i] <= map_.groups[group].last_member) continue;
        queues_[next.find_device(entry.replicas[i].device)->node].push_back({group, entry.members[i], bytes_of(group)});
        copying_.emplace(group, entry.members[i]);
        outcome.copied_bytes += bytes_of(group);
        ++outcome.copies;
      }
    }
    map_ = std::move(next);
  }

  // Advances the time until the first node has no copy left, which is when the controller matters again.
  bool finish_copies(Outcome& outcome) {
    if (queues_.empty()) return false;
    double step_bytes = std::numeric_limits<double>::infinity();
    for (const auto& [node, queue] : queues_) {
      double left = 0;
      for (const Copy& copy : queue) left += copy.left_bytes;
      step_bytes = std::min(step_bytes, left);
    }
    outcome.copy_seconds += step_bytes / kCopyBytesPerSecond;
    for (auto& [node, queue] : queues_) {
      double budget = step_bytes;
      for (; !queue.empty() && queue.front().left_bytes <= budget + 1; queue.pop_front()) {
        budget -= queue.front().left_bytes;
        copying_.erase({queue.front().group, queue.front().member});
      }
      if (!queue.empty()) queue.front().left_bytes -= budget;
    }
    std::erase_if(queues_, [](const auto& entry) { return entry.second.empty(); });
    return true;
  }

  SeededRng rng_;
  control::ClusterMap map_;
  double stored_bytes_ = 0;
  std::map<Id128, std::deque<Copy>> queues_;         // by node
  std::set<std::pair<uint32_t, uint32_t>> copying_;  // group and member
};

std::string size_text(double bytes) { return format_size(static_cast<uint64_t>(bytes)); }

// The largest distance from the mean, in percent. Zeroes are those of lost nodes.
double spread_percent(std::vector<double> values) {
  std::erase(values, 0.0);
  double mean = 0;
  for (const double value : values) mean += value / static_cast<double>(values.size());
  const auto [least, most] = std::ranges::minmax(values);
  return 100 * std::max(most - mean, mean - least) / mean;
}

void print_step(std::string_view name, SimulatedCluster& cluster) {
  const SimulatedCluster::Outcome outcome = cluster.settle();
  const control::Topology topology(cluster.map());
  std::vector<double> nodes(cluster.map().nodes.size());
  std::vector<double> leaders(nodes.size());
  std::vector<double> devices(cluster.map().devices.size());
  std::vector<double> shards(topology.shard_count());
  for (uint32_t group = 0; group < cluster.map().group_count(); ++group) {
    const auto& replicas = cluster.map().groups[group].replicas;
    leaders[topology.node_of(topology.slot_of(replicas.front()))] += cluster.bytes_of(group);
    for (const control::ReplicaEntry& place : replicas) {
      const control::Slot slot = topology.slot_of(place);
      nodes[topology.node_of(slot)] += cluster.bytes_of(group);
      devices[slot.device] += cluster.bytes_of(group);
      shards[topology.index_of(slot)] += cluster.bytes_of(group);
    }
  }
  fmt::print("{}\n  {} rounds, the longest {:.2f} s of CPU time\n  {} copies, {}, {:.0f} min\n", name,
             outcome.rounds + 1, outcome.most_cpu_seconds, outcome.copies, size_text(outcome.copied_bytes),
             outcome.copy_seconds / 60);
  fmt::print("  most off the mean: node {:.1f} %, device {:.1f} %, shard {:.1f} %, leaders {:.1f} %\n",
             spread_percent(nodes), spread_percent(devices), spread_percent(shards), spread_percent(leaders));
  fmt::print("  the last node holds {}\n", size_text(nodes.back()));
}

void print_idle_requests(const control::ClusterMap& map) {
  for (const size_t node : {size_t{0}, map.nodes.size() / 2, map.nodes.size() - 1}) {
    const Result<scenarios::IdleRequests> idle = scenarios::count_idle_requests(map, node);
    ASSERT(idle.has_value());
    fmt::print("idle node {} leads {} groups: {:.0f} requests per second, {:.0f} of them session renewals\n", node,
               idle->led_groups, idle->total, idle->renewals);
  }
}

void run(uint32_t nodes, uint32_t groups) {
  double began = cpu_seconds();
  SimulatedCluster cluster(nodes, groups);
  fmt::print("{} nodes, {} devices, {} groups: placed in {:.2f} s of CPU time\n", nodes, cluster.map().devices.size(),
             groups, cpu_seconds() - began);
  print_step("evening out", cluster);

  const std::string encoded = cluster.map().encode();
  began = cpu_seconds();
  ASSERT(control::ClusterMap::decode(encoded).has_value());
  fmt::print("map: {}, decoded in {:.2f} s of CPU time\n", format_size(encoded.size()), cpu_seconds() - began);
  const Survey seen = cluster.survey();
  fmt::print("a node's report: {}\n", format_size(seen.nodes.begin()->second.report->encode().size()));
  began = cpu_seconds();
  const Capacity capacity = health_of(seen).pools.front().capacity;
  fmt::print("health: {:.2f} s of CPU time; {} of {} used, {} available\n", cpu_seconds() - began,
             format_size(capacity.used_bytes), format_size(capacity.total_bytes),
             format_size(capacity.available_bytes));
  print_idle_requests(cluster.map());

  cluster.lost = {nodes / 2};
  print_step("a node is lost", cluster);
  cluster.add_node();
  print_step("a node is added", cluster);
  for (uint32_t node = 0; node < kNodesPerRack; ++node) cluster.lost.insert(node);
  print_step("a rack is lost", cluster);
}

}  // namespace
}  // namespace cairn::cluster

int main(int argc, char** argv) {
  const auto nodes = cairn::parse_count(argc > 1 ? argv[1] : "1000");
  const auto groups = cairn::parse_count(argc > 2 ? argv[2] : "100000");
  // With fewer groups the planner would split them, which is not simulated.
  if (argc > 3 || !nodes || !groups || *nodes < 100 || *nodes > 4000 || std::bit_floor(*groups) < 60 * *nodes ||
      *groups > cairn::control::kMaxGroups) {
    fmt::print(stderr,
               "usage: sizing [NODES [GROUPS]]\nNODES: 100 to 4000. GROUPS: at most {}, and at least a power of two "
               "that gives each node 60.\n",
               cairn::control::kMaxGroups);
    return 2;
  }
  cairn::cluster::run(static_cast<uint32_t>(*nodes), static_cast<uint32_t>(*groups));
  return 0;
}
