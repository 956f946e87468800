#include "cluster/planner/load_planner.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <utility>

namespace cairn::cluster {
namespace {

// In multiples of the mean load: a node above these gives leaderships away, and has replicas copied for that.
constexpr double kTransferAbove = 1.15;
constexpr double kCopyAbove = 1.22;
constexpr double kReactorCopyAbove = 1.5;
// A bundle with this part of the mean load is heavy. It may fit no node until lighter ones have made way.
constexpr double kHeavyShare = 0.25;
// An even part of the hash range counts as this load. It spreads idle groups, and hides small loads.
constexpr double kBaseLoadPerNode = 1000;
constexpr auto kBusy = static_cast<double>(control::kBusyLoad);

class LoadPlanner {
 public:
  LoadPlanner(VolumeMoves& moves, control::PoolId pool)
      : moves_(moves), map_(moves.survey().map), pool_(pool), usable_(moves.loads().nodes_for(pool)) {}

  void run(const std::vector<Bundle>& bundles) {
    if (usable_.empty()) return;
    count_nodes();
    for (const Bundle bundle : bundles) count_bundle(bundle);
    std::ranges::sort(usable_, std::greater(), [this](uint32_t node) { return std::pair(nodes_[node].load, node); });
    for (const uint32_t node : usable_) {
      if (!nodes_[node].takes_part) continue;
      std::ranges::sort(nodes_[node].movable, std::greater(),
                        [](const Weighted& one) { return std::pair(one.load, one.bundle.front()); });
      const double before = nodes_[node].load;
      for (const Weighted& one : nodes_[node].movable) transfer(one, node);
      for (const Weighted& one : nodes_[node].movable) copy(one, node);
      if (nodes_[node].load == before) even_out_reactors(node);
    }
  }

 private:
  struct Weighted {
    Bundle bundle;
    double load = 0;
  };
  struct Node {
    double load = 0;
    double light_load = 0;  // of bundles that are not heavy
    size_t groups = 0;
    bool takes_part = false;
    std::vector<double> reactors{};
    std::vector<Weighted> movable{};

    double heavy_load() const { return load - light_load; }
  };

  double load_of(engine::GroupId group) const {
    const double share = map_.groups[group.value].pool == pool_ ? share_of(map_, group) : 0;
    return static_cast<double>(moves_.condition(group).usage.load) +
           share * kBaseLoadPerNode * static_cast<double>(usable_.size());
  }
  bool is_heavy(double load) const { return load >= kHeavyShare * mean_; }

  void count_nodes() {
    for (const control::NodeEntry& entry : map_.nodes) {
      const std::optional<NodeReport>& report = moves_.survey().nodes.at(entry.id).report;
      nodes_.push_back({.takes_part = report && !report->demoted, .reactors = std::vector<double>(entry.poll_groups)});
    }
    for (engine::GroupId id; id.value < map_.group_count(); ++id) {
      const GroupCondition& group = moves_.condition(id);
      if (group.position) continue;
      Node& node = nodes_[moves_.leader_of(id)];
      node.load += load_of(id);
      node.reactors[moves_.topology().reactor_of(moves_.places(id).front())] += load_of(id);
      ++node.groups;
      // A new leader has measured nothing yet, so its node would look idle.
      const bool elects = !group.leader && std::ranges::none_of(group.replicas, &ReplicaCondition::absent);
      if (elects || (group.leader && !group.usage.is_known())) {
        node.takes_part = false;
        is_mean_known_ = false;
      }
    }
    for (const uint32_t node : usable_) mean_ += nodes_[node].load / static_cast<double>(usable_.size());
  }

  void count_bundle(Bundle bundle) {
    const uint32_t node = moves_.leader_of(bundle.front());
    double load = 0;
    bool is_movable = moves_.is_at_rest(bundle);
    for (const engine::GroupId id : bundle) {
      if (moves_.leader_of(id) != node) return;
      const GroupCondition& group = moves_.condition(id);
      load += load_of(id);
      is_movable = is_movable && group.usage.is_steady() && group.leader == map_.nodes[node].id;
    }
    if (!is_heavy(load)) nodes_[node].light_load += load;
    // Idle volumes need not flee from a busy neighbour.
    const bool matters =
        load * static_cast<double>(std::max<size_t>(400, 2 * nodes_[node].groups)) >= nodes_[node].load;
    if (is_movable && matters) nodes_[node].movable.push_back({bundle, load});
  }

  // Each move lowers the sum of the squares of the heavy loads, or keeps it and lowers that of the whole loads.
  bool gains(double load, const Node& from, const Node& to) const {
    const double with_margin = load + std::max(0.05 * mean_, 0.15 * load);
    const bool evens_out = to.load + with_margin < from.load;
    if (!is_heavy(load)) return evens_out;
    return to.heavy_load() + with_margin < from.heavy_load() && (evens_out || from.heavy_load() > kCopyAbove * mean_);
  }

  // The best one first.
  std::vector<uint32_t> receivers(const Weighted& one, uint32_t from) const {
    std::vector<uint32_t> found;
    for (const uint32_t node : usable_) {
      if (nodes_[node].takes_part && gains(one.load, nodes_[from], nodes_[node])) found.push_back(node);
    }
    std::ranges::sort(found, {}, [&](uint32_t node) {
      return std::pair(nodes_[node].load + (is_heavy(one.load) ? nodes_[node].heavy_load() : 0), node);
    });
    return found;
  }

  void hand_over(const Weighted& one, uint32_t from, uint32_t to) {
    for (const engine::GroupId group : one.bundle) {
      if (moves_.is_steady(group)) moves_.rank_first(group, std::array{to, from});
    }
    for (const auto& [node, load] : {std::pair(from, -one.load), std::pair(to, one.load)}) {
      nodes_[node].load += load;
      if (!is_heavy(one.load)) nodes_[node].light_load += load;
    }
  }

  void transfer(const Weighted& one, uint32_t from) {
    if (nodes_[from].load <= kTransferAbove * mean_) return;
    for (const uint32_t to : receivers(one, from)) {
      if (std::ranges::all_of(one.bundle, [&](auto group) { return moves_.place_on(group, to).has_value(); }))
        return hand_over(one, from, to);
    }
  }

  // The balancer of space would take an idle bundle back.
  bool is_worth_a_copy(const Weighted& one) const {
    uint64_t measured = 0;
    for (const engine::GroupId group : one.bundle) measured += moves_.condition(group).usage.load;
    return measured >= 4 * control::kIdleLoad * one.bundle.size() && moves_.is_at_rest(one.bundle);
  }

  void copy(const Weighted& one, uint32_t from) {
    // Loads that are not measured yet are missing from the mean.
    const double limit = std::max((is_mean_known_ ? kCopyAbove : kCopyAbove + 0.05) * mean_, kBusy);
    if (nodes_[from].load <= limit || !is_worth_a_copy(one)) return;
    for (const uint32_t to : receivers(one, from)) {
      if (moves_.move_bundle(one.bundle, from, to)) return hand_over(one, from, to);
    }
  }

  // Volumes that a split has separated are still on one shard.
  void even_out_reactors(uint32_t node) {
    std::vector<double>& reactors = nodes_[node].reactors;
    const double mean = std::accumulate(reactors.begin(), reactors.end(), 0.0) / static_cast<double>(reactors.size());
    const auto reactor_load = [&](control::Slot slot) -> double& {
      return reactors[moves_.topology().reactor_of(slot)];
    };
    for (const Weighted& one : nodes_[node].movable) {
      const engine::GroupId group = one.bundle.front();
      const control::Slot from = moves_.places(group).front();
      if (one.bundle.size() > 1 || reactor_load(from) <= std::max(kReactorCopyAbove * mean, 2 * kBusy)) continue;
      if (!is_worth_a_copy(one) || !moves_.takes_copies(node)) continue;
      const auto shards = moves_.loads().ample_shards(group, node, moves_.targets_for(group, from));
      const auto to = std::ranges::min_element(shards, {}, reactor_load);
      if (to == shards.end() || reactor_load(*to) + one.load > 0.75 * reactor_load(from)) continue;
      reactor_load(from) -= one.load;
      reactor_load(*to) += one.load;
      moves_.move(group, from, *to);
    }
  }

  VolumeMoves& moves_;
  const control::ClusterMap& map_;
  control::PoolId pool_;
  std::vector<uint32_t> usable_;
  std::vector<Node> nodes_;
  double mean_ = 0;
  bool is_mean_known_ = true;
};

}  // namespace

void plan_load(VolumeMoves& moves, control::PoolId pool, const std::vector<Bundle>& bundles) {
  LoadPlanner(moves, pool).run(bundles);
}

}  // namespace cairn::cluster
