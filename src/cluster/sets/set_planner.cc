#include "cluster/sets/set_planner.h"

#include <algorithm>
#include <utility>

#include "cluster/planner/drop_check.h"
#include "cluster/planner/places.h"
#include "cluster/sets/set_conditions.h"
#include "cluster/sets/spread.h"
#include "control/sets.h"

namespace cairn::cluster {
namespace {

// Working positions that move to one device at a time. Lost ones don't wait: new writes need their owners.
constexpr uint32_t kMovesPerDevice = 8;

class SetPlanner {
 public:
  SetPlanner(const Survey& survey, const std::vector<GroupCondition>& groups, control::ClusterMap& map)
      : survey_(survey),
        groups_(groups),
        map_(map),
        outage_(is_outage(survey, groups)),
        topology_(survey.map),
        loads_(loads_of(survey, topology_, groups)),
        moves_(survey.map.devices.size()) {
    for (engine::GroupId id; id.value < groups.size(); ++id) {
      if (entry_of(id).rebuilding) ++moves_[owner_of(id).slot.device];
    }
  }

  std::set<uint32_t> repair() {
    for (const Set set : sets_of(survey_.map)) {
      for (const engine::GroupId id : set) repair(set, id);
    }
    if (enough_nodes_are_up(survey_) && !outage_ && !waiting_) balance();
    return without_place_;
  }

  void abandon(const std::set<Id128>& owners, const std::set<control::PoolId>& pools, DropGrounds grounds) {
    abandoned_ = owners;
    for (const Set set : sets_of(survey_.map)) {
      if (!pools.contains(entry_of(set.front()).pool)) continue;
      if (!may_drop(set.front(), grounds)) continue;
      for (const engine::GroupId id : set) {
        if (is_abandoned(owner_of(id))) {
          replace_lost(set, id);
        } else if (is_abandoned(groups_[id.value].replicas.back())) {
          drop_source(id);
        }
        if (is_safe(set) || entry_of(id).replicas == survey_.map.groups[id.value].replicas) continue;
        // This starts the search for the lost objects.
        entry_of(id).lost_chunks = entry_of(id).epoch;
        ++entry_of(id).losses;
      }
    }
  }

 private:
  control::GroupEntry& entry_of(engine::GroupId id) const { return map_.groups[id.value]; }
  const ReplicaCondition& owner_of(engine::GroupId id) const { return groups_[id.value].replicas.front(); }
  const ReplicaCondition* source_of(engine::GroupId id) const {
    return groups_[id.value].replicas.size() > 1 ? &groups_[id.value].replicas.back() : nullptr;
  }
  bool is_abandoned(uint32_t device) const {
    return abandoned_.contains(survey_.map.devices[device].id) || abandoned_.contains(survey_.map.devices[device].node);
  }
  bool is_abandoned(const ReplicaCondition& replica) const { return replica.is_absent_on(abandoned_); }
  bool is_departing(const ReplicaCondition& replica) const {
    return is_abandoned(replica) || is_absent_and_departing(survey_, topology_, replica);
  }
  bool is_safe(Set set) const { return can_do_without_absent(survey_.map, groups_, set); }
  bool may_drop(engine::GroupId id, DropGrounds grounds) const {
    return may_drop_holder(survey_.map, groups_, id, grounds);
  }
  bool may_replace_absent(Set set, engine::GroupId id) const {
    const bool is_lost =
        owner_of(id).absent_for >= survey_.rebuild_after && !outage_ && !owner_of(id).rebuild_suspended;
    // A position has one source at most, so a second replacement drops a holder. The timeout is the operator's order.
    if (source_of(id) != nullptr) return is_lost && may_drop(id, DropGrounds::ordered);
    const uint32_t needed = topology_.pool(entry_of(id).pool).code.data;
    return (is_lost || is_departing(owner_of(id))) && (is_safe(set) || readable_others(groups_, set, id) >= needed);
  }
  // What the position will have when it is whole.
  uint64_t bytes_of(Set set) const {
    uint64_t bytes = 0;
    for (const engine::GroupId id : set) bytes = std::max(bytes, groups_[id.value].bytes);
    return bytes;
  }

  // Of the other positions, where they will be. Those that must leave their place still occupy it.
  Spread spread_without(Set set, engine::GroupId id) const {
    Spread spread(topology_, entry_of(id).pool);
    for (const engine::GroupId other : set) {
      const bool is_replaced = entry_of(other).placed > survey_.map.epoch;
      if (other == id || (!is_replaced && is_departing(owner_of(other)))) continue;
      spread.add(topology_.slot_of(entry_of(other).replicas.front()).device);
    }
    return spread;
  }

  std::optional<control::Slot> find_place(engine::GroupId id, uint64_t bytes, const Spread& spread,
                                          Spread::Slack slack) {
    return loads_.best(id, bytes,
                       [&](uint32_t device) { return !is_abandoned(device) && spread.allows(device, slack); });
  }

  // The least crowded one. Its rebuild stops before the shard is full.
  std::optional<control::Slot> find_any_place(Set set, engine::GroupId id, const Spread& spread) {
    for (Spread::Slack slack; slack.on_device < set.size(); ++slack.on_device) {
      for (slack.in_domain = 0; slack.in_domain < set.size(); ++slack.in_domain) {
        for (const uint64_t bytes : {bytes_of(set), uint64_t{0}}) {
          if (const auto place = find_place(id, bytes, spread, slack)) return place;
        }
      }
    }
    return std::nullopt;
  }

  void assign(Set set, engine::GroupId id, control::Slot place, const ReplicaCondition* source) {
    loads_.remove({id, owner_of(id).slot});
    loads_.add({id, place}, bytes_of(set));
    ++moves_[place.device];
    control::replace_position(map_, id, topology_.entry_of(place),
                              source == nullptr ? std::nullopt : std::optional(source->place));
  }

  void drop_source(engine::GroupId id) {
    entry_of(id).replicas.resize(1);
    entry_of(id).epoch = map_.epoch + 1;
  }

  // The target of a move was wiped, and the set needs the source once that node stops. Merely keeping the source would
  // block the drain of the wiped device, which also has newer fragments.
  bool must_move_back(Set set, const ReplicaCondition& owner, const ReplicaCondition& source) const {
    return owner.wiped && !source.absent && !source.wiped && !source.lost_keys && !is_safe(set);
  }

  void repair(Set set, engine::GroupId id) {
    const ReplicaCondition& owner = owner_of(id);
    const ReplicaCondition* source = source_of(id);
    if (owner.absent) {
      if (may_replace_absent(set, id)) replace_lost(set, id);
    } else if (entry_of(id).rebuilding && may_drop(id, DropGrounds::surplus)) {
      if (source != nullptr && must_move_back(set, owner, *source)) return assign(set, id, source->slot, &owner);
      drop_source(id);
      entry_of(id).rebuilding = false;
    } else if (source == nullptr && owner.misplaced) {
      move_misplaced(set, id);
    }
  }

  void replace_lost(Set set, engine::GroupId id) {
    const bool given_up = is_abandoned(owner_of(id));
    const bool may_crowd = given_up || (is_departing(owner_of(id)) && is_safe(set));
    const Spread spread = spread_without(set, id);
    std::optional<control::Slot> place = find_place(id, bytes_of(set), spread, {});
    if (!place && may_crowd) place = find_any_place(set, id, spread);
    if (!place) {
      without_place_.insert(id.value);
      return;
    }
    // An owner that returns may have fragments which too few others have.
    const ReplicaCondition* source = source_of(id);
    if (source == nullptr || is_abandoned(*source)) source = given_up ? nullptr : &owner_of(id);
    assign(set, id, *place, source);
  }

  // One working position of a set at a time: a writer discounts each that moves under it.
  bool has_move(Set set) const {
    return std::ranges::any_of(set, [this](engine::GroupId id) {
      const ReplicaCondition* source = entry_of(id).placed > survey_.map.epoch ? &owner_of(id) : source_of(id);
      return source != nullptr && !source->absent;
    });
  }

  // The position would begin with the dropped copy there, and so with fragments that have been deleted since.
  bool awaits_erasure(engine::GroupId id, control::Slot place) const {
    const std::optional<NodeReport>& report = survey_.nodes.at(survey_.map.devices[place.device].node).report;
    return report && std::ranges::any_of(report->dropped, [&](const DroppedReport& copy) {
             return copy.group == id.value && copy.place == topology_.entry_of(place) && copy.obstacle.empty();
           });
  }

  void move_misplaced(Set set, engine::GroupId id) {
    const std::optional<control::Slot> place = find_place(id, bytes_of(set), spread_without(set, id), {});
    if (!place) {
      without_place_.insert(id.value);
    } else if (has_move(set) || moves_[place->device] >= kMovesPerDevice || !groups_[id.value].stable ||
               awaits_erasure(id, *place)) {
      waiting_ = true;
    } else {
      assign(set, id, *place, &owner_of(id));
    }
  }

  bool is_at_rest(Set set) const {
    return std::ranges::all_of(set, [this](engine::GroupId id) {
      return groups_[id.value].stable && owner_of(id).is_whole() && !owner_of(id).misplaced &&
             entry_of(id).epoch <= survey_.map.epoch;
    });
  }

  void balance() {
    using Verdict = control::ShardLoads::Verdict;
    std::vector<control::ShardLoads::Replica> movable;
    for (const Set set : sets_of(survey_.map)) {
      if (!is_at_rest(set)) continue;
      for (const engine::GroupId id : set) movable.push_back({id, owner_of(id).slot});
    }
    loads_.offer(std::move(movable), [this](control::ShardLoads::Replica position) {
      const Set set = control::set_of(survey_.map, position.group);
      if (!is_at_rest(set)) return Verdict::stays;
      const Spread spread = spread_without(set, position.group);
      const auto place = loads_.better(position, bytes_of(set), [&](uint32_t device) { return spread.allows(device); });
      if (!place) return Verdict::stays;
      if (moves_[place->device] >= kMovesPerDevice || awaits_erasure(position.group, *place))
        return Verdict::pool_waits;
      assign(set, position.group, *place, &owner_of(position.group));
      return Verdict::moved;
    });
  }

  const Survey& survey_;
  const std::vector<GroupCondition>& groups_;
  control::ClusterMap& map_;
  const bool outage_;
  const control::Topology topology_;
  control::ShardLoads loads_;
  std::vector<uint32_t> moves_;  // by device
  std::set<Id128> abandoned_;
  std::set<uint32_t> without_place_;
  bool waiting_ = false;  // a misplaced position waits for its turn
};

}  // namespace

std::set<uint32_t> plan_sets(const Survey& survey, const std::vector<GroupCondition>& groups,
                             control::ClusterMap& map) {
  return sets_of(survey.map).empty() ? std::set<uint32_t>() : SetPlanner(survey, groups, map).repair();
}

void write_off_positions(const Survey& survey, const std::vector<GroupCondition>& groups, const std::set<Id128>& owners,
                         control::ClusterMap& map) {
  std::set<control::PoolId> pools;
  for (const Set set : sets_of(survey.map)) pools.insert(survey.map.groups[set.front().value].pool);
  if (!pools.empty()) SetPlanner(survey, groups, map).abandon(owners, pools, DropGrounds::ordered);
}

std::optional<control::ClusterMap> abandon_positions(const Survey& survey, const std::set<Id128>& owners,
                                                     const std::set<control::PoolId>& pools) {
  const std::vector<GroupCondition> groups = assess(survey);
  control::ClusterMap map = survey.map;
  SetPlanner(survey, groups, map).abandon(owners, pools, DropGrounds::loss_named);
  if (map == survey.map) return std::nullopt;
  ++map.epoch;
  return map;
}

}  // namespace cairn::cluster
