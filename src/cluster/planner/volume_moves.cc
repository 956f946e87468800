#include "cluster/planner/volume_moves.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "cluster/planner/places.h"
#include "control/window_shards.h"
#include "control/windows.h"

namespace cairn::cluster {

VolumeMoves::VolumeMoves(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map)
    : survey_(survey),
      groups_(groups),
      map_(map),
      topology_(survey.map),
      loads_(loads_of(survey, topology_, groups)),
      places_(groups.size()),
      copies_(survey.map.nodes.size()) {
  for (const control::DeviceEntry& device : survey.map.devices) {
    const std::optional<NodeReport>& report = survey.nodes.at(device.node).report;
    wiped_.push_back(report && report->find_alarm(kWipeAlarm, device.id) != nullptr);
  }
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const control::GroupEntry& entry = map.groups[id.value];
    const GroupCondition& group = groups[id.value];
    std::vector<control::Slot>& places = places_[id.value];
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.leaving) loads_.remove({id, replica.slot});
    }
    const bool is_moving = group.is_moving || entry.replicas.size() > group.replicas.size();
    std::optional<size_t> replaced;
    for (size_t i = 0; i < std::max<size_t>(entry.members.size(), 1); ++i) {
      if (entry.replicated() && entry.is_leaving(entry.members[i])) continue;
      const control::Slot slot = topology_.slot_of(entry.replicas[i]);
      if (i >= group.wanted && group.leader) ++copies_[topology_.node_of(slot)];
      if (i >= group.replicas.size()) loads_.reserve(slot, group.bytes);
      if (replaced && entry.members[i] == entry.last_member) {
        places[*replaced] = slot;
        continue;
      }
      if (is_moving && entry.replicated() && entry.members[i] == entry.replaced) replaced = places.size();
      places.push_back(slot);
    }
    for (const control::Slot slot : places) loads_.add({id, slot}, 0);
  }
}

std::vector<Bundle> VolumeMoves::bundles(control::PoolId pool) const {
  const control::ClusterMap& map = survey_.map;
  std::vector<Bundle> all;
  for (Bundle rest = topology_.pool(pool).groups; !rest.empty();) {
    const Bundle bundle = rest.first(std::max<size_t>(control::gathered_with(map, rest.front()).size(), 1));
    rest = rest.subspan(bundle.size());
    const auto may_move = [&](engine::GroupId group) { return is_planned(map, group); };
    if (condition(bundle.front()).is_narrow && std::ranges::all_of(bundle, may_move)) all.push_back(bundle);
  }
  return all;
}

std::optional<control::Slot> VolumeMoves::place_on(engine::GroupId group, uint32_t node) const {
  for (const control::Slot slot : places(group)) {
    if (topology_.node_of(slot) == node) return slot;
  }
  return std::nullopt;
}

std::vector<control::Slot> VolumeMoves::siblings_of(engine::GroupId group, Bundle bundle) const {
  std::vector<control::Slot> siblings;
  for (const engine::GroupId other : bundle) {
    if (other != group) siblings.insert(siblings.end(), places(other).begin(), places(other).end());
  }
  return siblings;
}

bool VolumeMoves::is_steady(engine::GroupId id) const {
  const GroupCondition& group = condition(id);
  return map_.groups[id.value].epoch <= survey_.map.epoch && group.is_steady() &&
         std::ranges::none_of(group.replicas, &ReplicaCondition::misplaced);
}

bool VolumeMoves::is_at_rest(Bundle bundle) const {
  return std::ranges::all_of(bundle, [this](engine::GroupId id) {
    const GroupCondition& group = condition(id);
    return is_steady(id) && group.unplaced == 0 && group.whole_replicas() == group.wanted;
  });
}

bool VolumeMoves::takes_copies(uint32_t node) const {
  // Half of what repairs may queue, so that those find a turn.
  constexpr uint32_t kVolumeCopiesPerNode = 8;
  return copies_[node] < kVolumeCopiesPerNode && !survey_.map.nodes[node].in_maintenance();
}

control::ShardLoads::DeviceFilter VolumeMoves::targets_for(engine::GroupId group, control::Slot from) const {
  return [this, group, from, rule = survey_.map.rule_of(group)](uint32_t device) {
    const auto is_on_node = [&](control::Slot other) {
      return other != from && topology_.node_of(other) == topology_.node_of({.device = device});
    };
    if (rule.fills_node(std::ranges::count_if(places(group), is_on_node))) return false;
    return !wiped_[device] && std::ranges::none_of(places(group), [&](control::Slot other) {
      return other != from &&
             topology_.domain_of(rule.domain, other.device) == topology_.domain_of(rule.domain, device);
    });
  };
}

void VolumeMoves::move(engine::GroupId group, control::Slot from, control::Slot to) {
  ASSERT(is_steady(group));
  ASSERT(std::ranges::count(places(group), to) == 0);
  control::GroupEntry& entry = map_.groups[group.value];
  const auto rank = static_cast<size_t>(std::ranges::find(places(group), from) - places(group).begin());
  places_[group.value].at(rank) = to;
  add_member(entry, topology_.entry_of(to));
  entry.replaced = entry.members[rank];
  entry.epoch = survey_.map.epoch + 1;
  loads_.remove({group, from});
  loads_.add({group, to}, condition(group).bytes);
  ++copies_[topology_.node_of(to)];
}

bool VolumeMoves::move_bundle(Bundle bundle, uint32_t from, uint32_t to) {
  if (!takes_copies(to)) return false;
  std::vector<control::Slot> taken;
  for (const engine::GroupId group : bundle) {
    if (const auto slot = place_on(group, to)) taken.push_back(*slot);
  }
  std::vector<std::pair<control::Slot, control::ShardLoads::Replica>> chosen;
  bool fits = true;
  for (const engine::GroupId group : bundle) {
    const auto source = place_on(group, from);
    if (!source || place_on(group, to)) continue;
    const auto slot = shard_for_window(loads_, group, to, {taken, places(group).front(), targets_for(group, *source)});
    fits = slot.has_value();
    if (!fits) break;
    taken.push_back(*slot);
    loads_.add(chosen.emplace_back(*source, control::ShardLoads::Replica{group, *slot}).second, 0);
  }
  for (const auto& [source, target] : chosen) {
    loads_.remove(target);
    if (fits) move(target.group, source, target.slot);
  }
  return fits;
}

void VolumeMoves::rank_first(engine::GroupId group, std::span<const uint32_t> nodes) {
  ASSERT(is_steady(group));
  control::GroupEntry& entry = map_.groups[group.value];
  std::vector<control::Slot>& places = places_[group.value];
  size_t next = 0;
  for (const uint32_t node : nodes) {
    size_t at = next;
    while (at < places.size() && topology_.node_of(places[at]) != node) ++at;
    if (at == places.size()) continue;
    if (at != next) {
      std::swap(places[next], places[at]);
      swap_ranks(entry, next, at);
      entry.epoch = survey_.map.epoch + 1;
    }
    ++next;
  }
}

}  // namespace cairn::cluster
