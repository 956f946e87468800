#include "control/window_cuts.h"

#include <algorithm>
#include <vector>

#include "control/windows.h"

namespace cairn::control {
namespace {

// The versions of one chunk can't be parted, so halving must end somewhere.
constexpr uint64_t kNarrowestPartOfWindow = 16;

bool can_cut_at(engine::HashRange range, uint32_t hash) { return range.first < hash && hash <= range.last; }

// None: the group has nothing outside the window.
std::optional<Cut> cut_at_end_of(const ClusterMap& map, engine::GroupId group, engine::Window window) {
  const engine::HashRange ends = engine::range_of_window(window);
  for (const uint32_t hash : {ends.first, ends.last + 1}) {
    if (can_cut_at(map.range_of(group), hash)) return Cut{.group = group, .first_hash = hash};
  }
  return std::nullopt;
}

void add_cuts_for_width(const ClusterMap& map, PoolId pool, engine::Window window, uint32_t width,
                        std::map<engine::GroupId, Cut>& cuts) {
  const std::span<const engine::GroupId> in_order = groups_of_window(map, pool, window);
  if (in_order.empty() || in_order.size() >= width) return;
  for (const engine::GroupId group : {in_order.front(), in_order.back()}) {
    if (const auto cut = cut_at_end_of(map, group, window)) {
      // The cut nearest to the middle goes first, so that many new windows in one group need few rounds.
      const auto lesser_part = [range = map.range_of(group)](const Cut& one) {
        return std::min(one.first_hash - range.first, range.last - one.first_hash);
      };
      Cut& chosen = cuts.emplace(group, *cut).first->second;
      if (lesser_part(*cut) > lesser_part(chosen)) chosen = *cut;
      chosen.widens = true;
      return;
    }
  }
  std::vector<engine::GroupId> widest(in_order.begin(), in_order.end());
  std::ranges::sort(widest, std::greater(), [&](auto group) { return std::pair(map.range_of(group).size(), group); });
  widest.resize(std::min(widest.size(), width - widest.size()));
  for (const engine::GroupId group : widest) {
    const engine::HashRange range = map.range_of(group);
    const uint64_t fitting = (range.size() * width + kHashesPerWindow / 2) / kHashesPerWindow;
    if (fitting < 2 && group != widest.front()) return;
    const uint64_t parts = std::max<uint64_t>(fitting, 2);
    const auto first_hash = static_cast<uint32_t>(range.first + range.size() * (parts / 2) / parts);
    cuts[group] = {.group = group, .first_hash = first_hash, .widens = true};
  }
}

struct RatedCut {
  Cut cut;
  double lesser_part = 0;
};

// The most even cut between windows. What the listed windows lack of `total` counts as spread over the range.
RatedCut most_even_cut(const ClusterMap& map, engine::GroupId group, const GroupUsage& usage,
                       uint64_t WindowUsage::* amount, uint64_t total) {
  const engine::HashRange range = map.range_of(group);
  RatedCut best{.cut = middle_cut(map, group, usage)};
  std::vector<uint32_t> hashes{best.cut.first_hash};
  uint64_t listed = 0;
  for (size_t i = 0; i < usage.windows.size(); ++i) {
    listed += usage.windows[i].*amount;
    if (i > 0) hashes.push_back((usage.windows[i - 1].window + usage.windows[i].window + 1U) / 2 * kHashesPerWindow);
  }
  total = std::max(total, listed);
  for (const uint32_t hash : hashes) {
    if (!can_cut_at(range, hash)) continue;
    double below = static_cast<double>(total - listed) * (hash - range.first) / static_cast<double>(range.size());
    for (const WindowUsage& one : usage.windows) {
      if (one.window < window_of_hash(hash)) below += static_cast<double>(one.*amount);
    }
    const double lesser = std::min(below, static_cast<double>(total) - below);
    if (lesser > best.lesser_part) best = {.cut = {.group = group, .first_hash = hash}, .lesser_part = lesser};
  }
  return best;
}

}  // namespace

Cut middle_cut(const ClusterMap& map, engine::GroupId group, const GroupUsage& usage) {
  const engine::HashRange range = map.range_of(group);
  const auto middle = static_cast<uint32_t>(range.first + range.size() / 2);
  const bool has_whole_windows = range.first % kHashesPerWindow == 0 && range.size() % kHashesPerWindow == 0;
  if (has_whole_windows || !usage.windows.empty()) {
    if (const auto cut = cut_at_end_of(map, group, window_of_hash(middle))) return *cut;
  }
  return {.group = group, .first_hash = middle, .widens = !usage.windows.empty()};
}

std::map<engine::GroupId, Cut> cuts_for_widths(const ClusterMap& map) {
  std::map<engine::GroupId, Cut> cuts;
  for (size_t pool = 0; pool < map.pools.size(); ++pool) {
    for (const auto& [window, width] : map.pools[pool].pending_widths)
      add_cuts_for_width(map, PoolId(static_cast<uint8_t>(pool)), window, width, cuts);
  }
  return cuts;
}

std::optional<Cut> cut_by_bytes(const ClusterMap& map, engine::GroupId group, uint64_t bytes, const GroupUsage& usage) {
  if (map.range_of(group).size() <= kNarrowestPartOfWindow) return std::nullopt;
  for (const WindowUsage& one : usage.windows) {
    if (one.bytes > bytes / 8 * 7) return cut_at_end_of(map, group, one.window).value_or(middle_cut(map, group, usage));
  }
  RatedCut best = most_even_cut(map, group, usage, &WindowUsage::bytes, bytes);
  if (map.range_of(group).size() <= kHashesPerWindow) best.cut = middle_cut(map, group, usage);
  return best.cut;
}

std::optional<Cut> cut_by_load(const ClusterMap& map, engine::GroupId group, const GroupUsage& usage,
                               uint64_t least_load) {
  if (usage.windows.size() < 2) return std::nullopt;
  const RatedCut best = most_even_cut(map, group, usage, &WindowUsage::load, 0);
  return best.lesser_part >= static_cast<double>(least_load) ? std::optional(best.cut) : std::nullopt;
}

}  // namespace cairn::control
