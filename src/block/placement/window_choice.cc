#include "block/placement/window_choice.h"

#include <algorithm>
#include <bit>
#include <map>
#include <ranges>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/units.h"
#include "control/topology.h"
#include "control/windows.h"

namespace cairn::block {
namespace {

// Volumes are thin, so this exceeds the size at which a group splits.
constexpr uint64_t kMaxProvisionedPerGroup = 512 * kGiB;
constexpr uint64_t kFullGroupsPerShard = 3;
constexpr uint64_t kMaxDefaultWidth = 64;
// Groups never merge. Beyond so many in unused windows, a new volume takes such a window whatever its width.
constexpr size_t kMaxUnusedGroups = 256;

uint64_t provisioned_per_group(const PoolSurvey& survey) {
  return std::clamp<uint64_t>(survey.shard_bytes / kFullGroupsPerShard, 1, kMaxProvisionedPerGroup);
}

uint64_t largest_narrow_size(const PoolSurvey& survey) {
  return std::min(survey.node_bytes / 2, kMaxDefaultWidth * provisioned_per_group(survey));
}

class WindowChooser {
 public:
  WindowChooser(const control::ClusterMap& map, const Catalog& catalog, const PoolSurvey& survey, control::PoolId pool)
      : map_(map), topology_(map), used_(catalog.windows()), survey_(survey), pool_(pool) {
    add_up_loads();
  }

  engine::Window choose(uint32_t width, uint64_t random) const {
    const std::vector<Candidate> all = candidates(width, random);
    ASSERT(!all.empty());
    size_t unused_groups = 0;
    for (const Candidate& one : all) unused_groups += one.width > 1 && !is_used(one.window) ? one.width : 0;
    const bool must_reuse = unused_groups > kMaxUnusedGroups;
    return std::ranges::min(all, {}, [&](const Candidate& one) { return rank_of(one, width, must_reuse); }).window;
  }

 private:
  struct Candidate {
    engine::Window window = 0;
    uint32_t width = 1;
  };
  // The lowest one wins, and each member outweighs those after it.
  struct Rank {
    bool is_unavailable = false;
    bool is_nearly_full = false;
    bool is_shared = false;
    bool is_unsuitable = false;
    double node_load = 0;
    uint32_t width_difference = 0;
    bool has_system_group = false;
    double reactor_load = 0;
    double group_load = 0;

    auto operator<=>(const Rank&) const = default;
  };
  using NodeAndReactor = std::pair<uint32_t, uint32_t>;

  bool is_used(engine::Window window) const { return used_.contains({pool_, window}); }

  NodeAndReactor leader_of(engine::GroupId group) const {
    const control::Slot slot = topology_.slot_of(map_.groups[group.value].replicas.front());
    const uint32_t node = topology_.node_of(slot);
    return {node, (map_.devices[slot.device].first_shard + slot.shard) % map_.nodes[node].poll_groups};
  }

  // The number of volumes stands for their requests, and counts as much as their size. All pools share the reactors.
  void add_up_loads() {
    double volumes = 0;
    double chunks = 0;
    for (const Catalog::WindowUse& use : used_ | std::views::values) {
      volumes += static_cast<double>(use.widths.size());
      chunks += static_cast<double>(use.chunks);
    }
    node_loads_.resize(map_.nodes.size());
    group_loads_.resize(map_.group_count());
    for (const auto& [place, use] : used_) {
      const auto groups = control::groups_of_window(map_, place.first, place.second);
      const double load = static_cast<double>(use.widths.size()) / volumes + static_cast<double>(use.chunks) / chunks;
      for (const engine::GroupId group : groups) group_loads_[group.value] += load / static_cast<double>(groups.size());
    }
    for (engine::GroupId group; group.value < map_.group_count(); ++group) {
      if (group_loads_[group.value] == 0) continue;
      const NodeAndReactor leader = leader_of(group);
      node_loads_[leader.first] += group_loads_[group.value];
      reactor_loads_[leader] += group_loads_[group.value];
    }
  }

  // One window of each group that has whole ones, and each window that is cut or about to be.
  std::vector<Candidate> candidates(uint32_t width, uint64_t random) const {
    const control::PoolEntry& pool = map_.pools[pool_.value];
    std::vector<Candidate> found;
    const auto add = [&](engine::Window window) {
      found.push_back({window, control::wanted_width(map_, pool_, window)});
    };
    for (const engine::Window window : pool.pending_widths | std::views::keys) add(window);
    for (const engine::GroupId group : pool.groups) {
      const engine::HashRange range = map_.range_of(group);
      const uint64_t first = (uint64_t{range.first} + control::kHashesPerWindow - 1) / control::kHashesPerWindow;
      const uint64_t end = (uint64_t{range.last} + 1) / control::kHashesPerWindow;
      if (first * control::kHashesPerWindow > range.last) continue;
      // A window at the end of its group needs one split less to get groups of its own.
      const uint64_t count = std::max<uint64_t>(end - first, 1);
      const uint64_t start = width > 1 ? 0 : random % count;
      engine::Window window = 0;
      for (uint64_t i = 0; i < count; ++i) {
        window = static_cast<engine::Window>(first + count - 1 - (start + i) % count);
        if (!is_used(window) && !pool.pending_widths.contains(window)) break;
      }
      if (!pool.pending_widths.contains(window)) add(window);
    }
    return found;
  }

  Rank rank_of(const Candidate& candidate, uint32_t width, bool must_reuse) const {
    Rank rank{.is_shared = is_used(candidate.window),
              .is_unsuitable = must_reuse ? candidate.width == 1 : candidate.width > width,
              .width_difference = std::max(width, candidate.width) - std::min(width, candidate.width)};
    for (const engine::GroupId group : control::groups_of_window(map_, pool_, candidate.window)) {
      const NodeAndReactor leader = leader_of(group);
      rank.is_unavailable |= survey_.unavailable.contains(group);
      rank.is_nearly_full |= survey_.nearly_full.contains(group);
      rank.has_system_group |= group == control::kSystemGroup;
      rank.node_load = std::max(rank.node_load, node_loads_[leader.first]);
      if (const auto load = reactor_loads_.find(leader); load != reactor_loads_.end())
        rank.reactor_load = std::max(rank.reactor_load, load->second);
      rank.group_load += group_loads_[group.value];
    }
    return rank;
  }

  const control::ClusterMap& map_;
  const control::Topology topology_;
  const Catalog::Windows& used_;
  const PoolSurvey& survey_;
  const control::PoolId pool_;
  std::vector<double> node_loads_;
  std::map<NodeAndReactor, double> reactor_loads_;
  std::vector<double> group_loads_;
};

}  // namespace

uint32_t width_for_size(const PoolSurvey& survey, uint64_t bytes) {
  const uint64_t per_group = provisioned_per_group(survey);
  return static_cast<uint32_t>(
      std::bit_ceil((std::min(bytes, largest_narrow_size(survey)) + per_group - 1) / per_group));
}

uint32_t default_width(const PoolSurvey& survey, uint64_t bytes) {
  if (survey.has_hard_disks || survey.node_bytes == 0 || bytes > largest_narrow_size(survey)) return kWidthAll;
  return width_for_size(survey, bytes);
}

engine::Window choose_window(const control::ClusterMap& map, const Catalog& catalog, const PoolSurvey& survey,
                             control::PoolId pool, uint32_t width, uint64_t random) {
  return WindowChooser(map, catalog, survey, pool).choose(width, random);
}

}  // namespace cairn::block
