#include "cluster/planner/replica_planner.h"

#include <algorithm>
#include <map>
#include <tuple>
#include <utility>

#include "base/assert.h"
#include "cluster/media_classes.h"
#include "cluster/planner/drop_check.h"
#include "cluster/planner/places.h"

namespace cairn::cluster {
namespace {

using control::ShardLoads;

// Copies assigned to one host at a time. It makes only a few at once; a short queue lets urgent ones overtake.
constexpr uint32_t kCopiesPerHost = 16;
// Groups in which a replica moves within its node at a time.
constexpr uint32_t kLocalMoves = 4;
// Such a move must gain more than others; most of all if replicas can also change nodes.
constexpr double kLocalTolerance = 0.05;
constexpr double kLocalToleranceWithSpareNodes = 0.15;
// The best replica to give up depends on what the other groups give up, so the choice is made several times.
constexpr int kSurplusPasses = 4;
// Replicas leave a shard that is so full, also while the balancer waits.
constexpr uint64_t kReliefPercent = 80;

enum class Fate : uint8_t {
  stays,
  moves,  // works, and is misplaced
  lost,   // absent for too long, or during its drain: replaced if there is a place
};

// Whether the SSDs hold a coded pool's index, and are together smaller than each working hard disk.
bool has_small_index_ssds(const Survey& survey, const control::Topology& topology) {
  const control::ClusterMap& map = survey.map;
  const auto has_index_on_ssds = [&map](const control::PoolEntry& pool) {
    return pool.code && !pool.removed && map.pools[pool.index_pool.value].device_class == kSsdClass;
  };
  if (!has_mixed_media(map) || std::ranges::none_of(map.pools, has_index_on_ssds)) return false;
  uint64_t ssd_bytes = 0;
  std::map<uint32_t, uint64_t> hard_disk_bytes;
  for (const ShardReport* shard : survey.shard_reports()) {
    const auto slot = topology.find(shard->place);
    if (!slot || !shard->problem.empty()) continue;
    if (map.devices[slot->device].device_class == kSsdClass) ssd_bytes += shard->total_bytes;
    if (map.devices[slot->device].device_class == kHddClass) hard_disk_bytes[slot->device] += shard->total_bytes;
  }
  return !hard_disk_bytes.empty() &&
         std::ranges::all_of(hard_disk_bytes, [ssd_bytes](const auto& disk) { return ssd_bytes < disk.second; });
}

class ReplicaPlanner {
 public:
  ReplicaPlanner(const Survey& survey, const std::vector<GroupCondition>& groups)
      : survey_(survey),
        groups_(groups),
        outage_(is_outage(survey, groups)),
        topology_(survey.map),
        small_index_ssds_(has_small_index_ssds(survey, topology_)),
        loads_(loads_of(survey, topology_, groups)),
        surplus_(groups.size()),
        node_copies_(survey.map.nodes.size()),
        device_copies_(survey.map.devices.size()),
        plan_{.groups = survey.map.groups} {}

  ReplicaPlan run() && {
    for (uint32_t group = 0; group < groups_.size(); ++group) count_copies(group);
    for (int pass = 0; pass < kSurplusPasses; ++pass) {
      for (uint32_t group = 0; group < groups_.size(); ++group) choose_surplus(group);
    }
    // Those with the fewest copies first, and of those the largest, while there is most room.
    std::vector<std::tuple<size_t, double, uint32_t>> order;
    order.reserve(groups_.size());
    for (uint32_t group = 0; group < groups_.size(); ++group) {
      order.emplace_back(groups_[group].whole_replicas(), -share_of(survey_.map, engine::GroupId(group)), group);
    }
    std::ranges::sort(order);
    for (const auto& [whole, share, group] : order) repair(group);
    balances_ = enough_nodes_are_up(survey_) && !outage_ && !waiting_;
    if (balances_) balance();
    if (!waiting_) relieve_full_shards();
    return std::move(plan_);
  }

 private:
  bool is_planned(uint32_t number) const {
    return !groups_[number].position && cluster::is_planned(survey_.map, engine::GroupId(number));
  }
  control::ReplicaRule rule_of(uint32_t number) const { return survey_.map.rule_of(engine::GroupId(number)); }
  control::FailureDomain domain_of(uint32_t number) const { return rule_of(number).domain; }
  bool spans_devices(uint32_t number) const { return domain_of(number) == control::FailureDomain::device; }

  uint32_t node_of(const ReplicaCondition& replica) const { return topology_.node_of(replica.slot); }
  static ShardLoads::Replica held(uint32_t group, control::Slot slot) { return {engine::GroupId(group), slot}; }

  Fate fate_of(const ReplicaCondition& replica) const {
    if (is_absent_and_departing(survey_, topology_, replica)) return Fate::lost;
    if (replica.absent && replica.absent_for >= survey_.rebuild_after && !outage_ && !replica.rebuild_suspended)
      return Fate::lost;
    return replica.misplaced ? Fate::moves : Fate::stays;
  }

  bool changed(uint32_t group) const { return plan_.groups[group].epoch > survey_.map.epoch; }

  // Has its replicas and no others, and nothing is in flight.
  bool is_at_rest(uint32_t number) const {
    const GroupCondition& group = groups_[number];
    return group.stable && !changed(number) && group.unplaced == 0 && group.replicas.size() == group.wanted &&
           group.whole_replicas() == group.wanted;
  }

  // The newer replica on the same node that is to replace it, or null.
  const ReplicaCondition* successor_of(uint32_t number, const ReplicaCondition& replica) const {
    const control::GroupEntry& entry = survey_.map.groups[number];
    if (entry.replaced == 0 || entry.replaced != replica.member) return nullptr;
    const ReplicaCondition& newest = *std::ranges::max_element(groups_[number].replicas, {}, &ReplicaCondition::member);
    return newest.node == replica.node && newest.member > replica.member ? &newest : nullptr;
  }

  // The one of `kept` that the group misses least.
  const ReplicaCondition* most_dispensable(uint32_t number, const std::vector<const ReplicaCondition*>& kept) const {
    const control::GroupEntry& entry = plan_.groups[number];
    const auto rank = [&](const ReplicaCondition* replica) {
      Exclusion others(topology_, engine::GroupId(number));
      for (const ReplicaCondition* other : kept) {
        if (other != replica && fate_of(*other) == Fate::stays) others.add_domain_of(other->slot);
      }
      const bool shares_domain = !others.allows_domain_of(replica->slot.device);
      // One surplus replica is most likely a move. It must not undo itself: its copy is finished, and the new replica
      // goes only if moving it back would be worth it. More than one means that the count was lowered.
      const bool by_state = replica->votes == (kept.size() == groups_[number].wanted + 1);
      const double bias = replica->member == entry.last_member ? ShardLoads::kTolerance : 0;
      return std::tuple(successor_of(number, *replica) != nullptr, fate_of(*replica), shares_domain, replica->absent,
                        entry.replaced == replica->member, by_state, loads_.load(held(number, replica->slot)) - bias);
    };
    return *std::ranges::max_element(kept, {}, rank);
  }

  void count_copies(uint32_t number) {
    if (!is_planned(number)) return;
    const GroupCondition& group = groups_[number];
    const bool has_leaving = !plan_.groups[number].leaving.empty();
    // One that only waits for an absent replica takes no part of the nodes' bandwidth.
    const auto absent = static_cast<size_t>(std::ranges::count_if(group.replicas, &ReplicaCondition::absent));
    if (group.whole_replicas() + absent < group.wanted || has_leaving) ++short_groups_;
    const auto moves_locally = [&](const ReplicaCondition& one) { return successor_of(number, one) != nullptr; };
    if (group.leader && std::ranges::any_of(group.replicas, moves_locally)) ++local_copies_;
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.leaving && group.leader && !replica.votes) count_copy(replica.slot);
    }
  }

  // Leaves the loads as they will be when the moves in flight have ended.
  void choose_surplus(uint32_t number) {
    const GroupCondition& group = groups_[number];
    if (group.replicas.size() <= group.wanted || !is_planned(number)) return;
    for (const ReplicaCondition* chosen : std::exchange(surplus_[number], {}))
      loads_.add(held(number, chosen->slot), 0);
    std::vector<const ReplicaCondition*> kept;
    for (const ReplicaCondition& replica : group.replicas) {
      if (!replica.leaving) kept.push_back(&replica);
    }
    while (kept.size() > group.wanted) {
      const ReplicaCondition* surplus = most_dispensable(number, kept);
      surplus_[number].push_back(surplus);
      loads_.remove(held(number, surplus->slot));
      std::erase(kept, surplus);
    }
  }

  // For a replica that is added to the group, or that replaces the one at `replaced`.
  Exclusion exclusion_of(uint32_t number, std::optional<control::Slot> replaced = std::nullopt) const {
    Exclusion excluded(topology_, engine::GroupId(number));
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      excluded.add_host_of(replica.slot);
      if (replica.slot != replaced && fate_of(replica) == Fate::stays) excluded.add_domain_of(replica.slot);
    }
    return excluded;
  }

  // A failed hard disk's share would fill small index SSDs as it grows, which stops all uploads. The system group stays
  // small, and a misplaced replica moves at the operator's request.
  bool would_spill(uint32_t number, uint32_t device) const {
    const auto& devices = survey_.map.devices;
    if (!small_index_ssds_ || devices[device].device_class != kSsdClass || number == control::kSystemGroup.value)
      return false;
    const std::vector<ReplicaCondition>& replicas = groups_[number].replicas;
    const auto is_on_lost_hard_disk = [&](const ReplicaCondition& replica) {
      return fate_of(replica) == Fate::lost && devices[replica.slot.device].device_class == kHddClass;
    };
    return std::ranges::any_of(replicas, is_on_lost_hard_disk) &&
           std::ranges::none_of(replicas, &ReplicaCondition::misplaced);
  }

  void repair(uint32_t number) {
    const GroupCondition& group = groups_[number];
    if (!group.stable || !is_planned(number) || is_at_rest(number)) return;
    if (!plan_.groups[number].leaving.empty()) {
      if (!keep_diverged(number) && !keep_needed_voter(number) && !cancel_failed_swap(number)) erase_departed(number);
      return;
    }
    for (const ReplicaCondition& replica : group.replicas) {
      const ReplicaCondition* successor = successor_of(number, replica);
      if (successor == nullptr) continue;
      const DropGrounds to_undo = successor->votes ? DropGrounds::surplus : DropGrounds::cancelled;
      if (successor->wiped && replica.is_whole() && !replica.wiped) return retire(number, *successor, to_undo);
      if (successor->is_whole() && may_drop_replica(group, replica, DropGrounds::surplus))
        return retire(number, replica, DropGrounds::surplus);
      if (successor->absent || successor->misplaced) retire(number, *successor, to_undo);
      return;
    }
    // Once its copy votes, a wiped voter does not wait for an absent one: a restart would leave both missing.
    const bool has_spare_voter = group.replicas.size() > group.wanted &&
                                 2 * group.whole_replicas() >= group.replicas.size() + 2 &&
                                 std::ranges::all_of(group.replicas, &ReplicaCondition::votes);
    for (const ReplicaCondition& replica : group.replicas) {
      const bool useless = fate_of(replica) != Fate::stays && (!replica.votes || (replica.wiped && has_spare_voter));
      if (useless && may_drop_replica(group, replica, DropGrounds::unreplaced))
        return retire(number, replica, DropGrounds::unreplaced);
    }
    for (Exclusion excluded = exclusion_of(number); excluded.domain_count() < group.wanted;) {
      const ShardLoads::DeviceFilter allowed = [this, number, is_free = excluded.filter()](uint32_t device) {
        return is_free(device) && !would_spill(number, device);
      };
      auto place = loads_.best(engine::GroupId(number), group.bytes, allowed);
      if (!place) return make_room(number, excluded);
      if (is_busy(number, place->device)) {
        place = loads_.best(engine::GroupId(number), group.bytes,
                            [&](uint32_t device) { return !is_busy(number, device) && allowed(device); });
      }
      if (!place) {
        waiting_ = true;
        return;
      }
      assign(number, *place);
      if (swap_within_node(number, *place)) return;
      excluded.add_domain_of(*place);
    }
    if (changed(number) || surplus_[number].empty()) return;
    const ReplicaCondition& surplus = *surplus_[number].front();
    if (others_whole(group, surplus) < group.wanted) return;
    if (surplus.absent && fate_of(surplus) == Fate::stays) finish_move_off_full_shard(number, surplus);
    if (!changed(number)) retire(number, surplus, DropGrounds::surplus);
  }

  // Dropping the absent replica instead would leave the one on the full shard with nowhere to go. The group ends up
  // with as many working replicas as it had before the move.
  void finish_move_off_full_shard(uint32_t number, const ReplicaCondition& absent) {
    const GroupCondition& group = groups_[number];
    if (!group.is_narrow || group.replicas.size() != group.wanted + 1) return;
    const auto source = std::ranges::find(group.replicas, plan_.groups[number].replaced, &ReplicaCondition::member);
    if (source == group.replicas.end() || source->absent || !loads_.is_nearly_full(source->slot)) return;
    const Exclusion excluded = exclusion_of(number, absent.slot);
    if (loads_.best(engine::GroupId(number), group.bytes, excluded.filter())) return;
    // These grounds require two other intact replicas.
    retire(number, *source, DropGrounds::unreplaced);
  }

  // A drain must not take a node's votes beyond the limit, so the new replica gets the vote of the drained one.
  bool swap_within_node(uint32_t number, control::Slot added) {
    if (rule_of(number).max_per_node == 0) return false;
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      if (!replica.misplaced || !replica.is_whole() || node_of(replica) != topology_.node_of(added)) continue;
      edit(number).replaced = std::max(replica.member, 1U);
      return true;
    }
    return false;
  }

  void count_copy(control::Slot to) {
    ++node_copies_[topology_.node_of(to)];
    ++device_copies_[to.device];
  }
  bool is_busy(uint32_t number, uint32_t device) const {
    return (spans_devices(number) ? device_copies_[device] : node_copies_[topology_.node_of({.device = device})]) >=
           kCopiesPerHost;
  }

  static size_t others_whole(const GroupCondition& group, const ReplicaCondition& replica) {
    return group.whole_replicas() - (replica.is_whole() ? 1 : 0);
  }

  static bool has_replica_on(const GroupCondition& group, uint32_t device) {
    return std::ranges::any_of(group.replicas, [&](const ReplicaCondition& one) { return one.slot.device == device; });
  }

  static bool may_copy_to(const GroupCondition& group, const ReplicaCondition& replica, control::Slot place) {
    return place != replica.slot && std::ranges::none_of(group.replicas, [&](const ReplicaCondition& other) {
             return other.member != replica.member && other.slot.device == place.device;
           });
  }

  // No other host can take a replica. One that must go may have a place on its own host.
  void make_room(uint32_t number, const Exclusion& excluded) {
    if (changed(number)) return;
    const GroupCondition& group = groups_[number];
    for (const ReplicaCondition& replica : group.replicas) {
      if (fate_of(replica) == Fate::stays) continue;
      const bool has_place = must_be_copied_first(group, replica) ? copy_on_own_host(number, replica, excluded)
                                                                  : drop_for_own_host(number, replica, excluded);
      if (has_place) return;
    }
    plan_.without_place.insert(number);
    if (std::ranges::any_of(group.replicas, &ReplicaCondition::misplaced)) ++plan_.stalled_moves;
  }

  // The copies of a single node that has formed a cluster do so until other nodes take them.
  bool shares_host(uint32_t number, const ReplicaCondition& replica) const {
    return !spans_devices(number) &&
           std::ranges::count(groups_[number].replicas, replica.node, &ReplicaCondition::node) > 1;
  }

  // The others may have corruption that only the copy finds, and that only this replica can repair.
  bool must_be_copied_first(const GroupCondition& group, const ReplicaCondition& replica) const {
    // A standby on a full or failed device never catches up, and may not be dropped before it is replaced.
    const bool is_stuck = !replica.votes && !replica.diverged && fate_of(replica) != Fate::stays &&
                          !may_drop_replica(group, replica, DropGrounds::unreplaced);
    return replica.is_whole() || is_stuck;
  }

  // These two return whether there is a place. The move itself may have to wait.
  bool copy_on_own_host(uint32_t number, const ReplicaCondition& replica, const Exclusion& excluded) {
    const GroupCondition& group = groups_[number];
    const auto place = loads_.best(engine::GroupId(number), group.bytes, [&](uint32_t device) {
      return excluded.host_of(device) == excluded.host_of(replica.slot.device) && !has_replica_on(group, device) &&
             (excluded.allows_domain_of(device) || shares_host(number, replica)) && !would_spill(number, device);
    });
    if (place && may_copy_locally(number, replica)) copy_locally(number, replica, *place);
    return place.has_value();
  }

  bool drop_for_own_host(uint32_t number, const ReplicaCondition& replica, const Exclusion& excluded) {
    const GroupCondition& group = groups_[number];
    const size_t others = others_whole(group, replica);
    const auto own_host = [&](uint32_t device) {
      return excluded.host_of(device) == excluded.host_of(replica.slot.device) && excluded.allows_domain_of(device) &&
             !would_spill(number, device);
    };
    if (others == 0) return false;
    // A place that is only absent or full is worth waiting for. A replica that works waits for a new node.
    const bool shrinks = !replica.is_whole() && survey_.map.nodes[node_of(replica)].removing &&
                         places_by_rule(topology_, plan_.groups[number].pool, domain_of(number), 1) < group.wanted;
    if (!shrinks && !loads_.best(engine::GroupId(number), group.bytes, own_host)) return false;
    if (!may_drop_replica(group, replica, DropGrounds::unreplaced)) return !shrinks;
    if (fate_of(replica) == Fate::moves) {
      if (others + 1 < group.replicas.size() || short_groups_ >= kLocalMoves) return true;
      ++short_groups_;
    }
    retire(number, replica, DropGrounds::unreplaced);
    return true;
  }

  // plan_volumes() moves gathered windows, and the leaders that hosts are using.
  bool stays_for_volumes(ShardLoads::Replica replica) const {
    const GroupCondition& group = groups_[replica.group.value];
    if (!group.is_steady()) return false;
    return plan_.groups[replica.group.value].window_mode == control::WindowMode::gathered ||
           (group.is_in_use() && group.replicas.front().slot == replica.slot) || loads_.is_negligible(replica.group);
  }

  ShardLoads::Verdict move_to_another_node(ShardLoads::Replica replica) {
    const uint32_t number = replica.group.value;
    if (changed(number) || stays_for_volumes(replica)) return ShardLoads::Verdict::stays;
    const Exclusion excluded = exclusion_of(number, replica.slot);
    const auto place = loads_.better(replica, groups_[number].bytes, excluded.filter());
    if (!place) return ShardLoads::Verdict::stays;
    // The second best place would have to pass the replica on later.
    if (is_busy(number, place->device)) return ShardLoads::Verdict::pool_waits;
    loads_.remove(replica);
    assign(number, *place);
    // Otherwise the leader might turn out to be the surplus replica, or a node get more votes than its limit.
    if (const GroupCondition& group = groups_[number]; group.is_narrow || rule_of(number).max_per_node != 0)
      edit(number).replaced =
          std::max(std::ranges::find(group.replicas, replica.slot, &ReplicaCondition::slot)->member, 1U);
    return ShardLoads::Verdict::moved;
  }

  // Only with two other intact replicas, because older formats drop the replica before they copy it.
  ShardLoads::Verdict move_within_its_node(ShardLoads::Replica replica) {
    const GroupCondition& group = groups_[replica.group.value];
    if (group.wanted < 3 || short_groups_ + local_copies_ >= kLocalMoves) return ShardLoads::Verdict::pool_waits;
    if (changed(replica.group.value) || stays_for_volumes(replica)) return ShardLoads::Verdict::stays;
    // Placement has evened out the shards of each device, and move_to_another_node() covers the other devices.
    if (spans_devices(replica.group.value)) return ShardLoads::Verdict::stays;
    const ReplicaCondition& condition = *std::ranges::find(group.replicas, replica.slot, &ReplicaCondition::slot);
    if (!may_drop_replica(group, condition, DropGrounds::unreplaced)) return ShardLoads::Verdict::stays;
    const bool spare_nodes = loads_.nodes_for(plan_.groups[replica.group.value].pool).size() > group.wanted;
    const double tolerance = spare_nodes ? kLocalToleranceWithSpareNodes : kLocalTolerance;
    const auto place = loads_.better_on_its_node(replica, group.bytes, tolerance);
    if (!place) return ShardLoads::Verdict::stays;
    if (must_be_copied_first(group, condition) && may_copy_to(group, condition, *place)) {
      copy_locally(replica.group.value, condition, *place);
      return ShardLoads::Verdict::moved;
    }
    loads_.remove(replica);
    loads_.add({replica.group, *place}, group.bytes);
    ++short_groups_;
    retire(replica.group.value, condition, DropGrounds::unreplaced);
    return ShardLoads::Verdict::moved;
  }

  void balance() {
    std::vector<ShardLoads::Replica> movable;
    for (uint32_t number = 0; number < groups_.size(); ++number) {
      if (!is_planned(number) || !is_at_rest(number)) continue;
      for (const ReplicaCondition& replica : groups_[number].replicas) movable.push_back(held(number, replica.slot));
    }
    loads_.offer(movable, [this](ShardLoads::Replica replica) { return move_to_another_node(replica); });
    for (uint32_t number = 0; number < groups_.size(); ++number) {
      if (is_planned(number) && groups_[number].leader && !is_at_rest(number)) return;
    }
    loads_.offer(std::move(movable), [this](ShardLoads::Replica replica) { return move_within_its_node(replica); });
  }

  // Dropping the old replica first would make the quorum need all other nodes for the whole copy.
  bool may_copy_locally(uint32_t number, const ReplicaCondition& replica) const {
    const GroupCondition& group = groups_[number];
    const auto is_steady = [&](const ReplicaCondition& one) {
      // A learner may be waiting for a dropped copy to be erased, which in turn waits for a wiped replica to be copied.
      const bool is_settled = one.votes ? one.absent || one.in_sync : replica.wiped && !one.absent;
      return !one.leaving && (is_settled || one.member == replica.member) && successor_of(number, one) == nullptr;
    };
    return must_be_copied_first(group, replica) && local_copies_ < kLocalMoves && group.stable &&
           !spans_devices(number) && !changed(number) && std::ranges::all_of(group.replicas, is_steady);
  }

  void copy_locally(uint32_t number, const ReplicaCondition& replica, control::Slot place) {
    if (!may_copy_to(groups_[number], replica, place)) return;
    loads_.remove(held(number, replica.slot));
    assign(number, place);
    edit(number).replaced = std::max(replica.member, 1U);  // an only replica has just become member 1
    ++local_copies_;
  }

  // The balancer waits for absent nodes and for whole groups. New space must not.
  void relieve_full_shards() {
    std::vector<bool> is_full(topology_.shard_count());
    for (const ShardReport* shard : survey_.shard_reports()) {
      if (shard->free_bytes() >= shard->total_bytes / 100 * (100 - kReliefPercent)) continue;
      if (const auto slot = topology_.find(shard->place)) is_full[topology_.index_of(*slot)] = true;
    }
    std::vector<ShardLoads::Replica> movable;
    for (uint32_t number = 0; number < groups_.size(); ++number) {
      for (const ReplicaCondition& replica : groups_[number].replicas) {
        if (is_full[topology_.index_of(replica.slot)] && !replica.leaving && is_planned(number))
          movable.push_back(held(number, replica.slot));
      }
    }
    loads_.offer(std::move(movable), [this](ShardLoads::Replica replica) { return relieve(replica); });
  }

  ShardLoads::Verdict relieve(ShardLoads::Replica replica) {
    const uint32_t number = replica.group.value;
    const GroupCondition& group = groups_[number];
    const ReplicaCondition& condition = *std::ranges::find(group.replicas, replica.slot, &ReplicaCondition::slot);
    if (!balances_ && is_at_rest(number)) (void)move_to_another_node(replica);
    if (!balances_ && is_at_rest(number)) (void)move_within_its_node(replica);
    // move_within_its_node() has decided on the other groups.
    if ((group.whole_replicas() < 3 || !is_at_rest(number)) && may_copy_locally(number, condition) &&
        !stays_for_volumes(replica)) {
      const auto place = loads_.better_on_its_node(replica, group.bytes, kLocalTolerance);
      if (place) copy_locally(number, condition, *place);
    }
    if (!condition.absent && !condition.in_sync) restart_elsewhere(replica, condition);
    return changed(number) ? ShardLoads::Verdict::moved : ShardLoads::Verdict::stays;
  }

  // A replica may lack the space to catch up, and other moves would wait for it forever.
  void restart_elsewhere(ShardLoads::Replica replica, const ReplicaCondition& condition) {
    const uint32_t number = replica.group.value;
    const GroupCondition& group = groups_[number];
    const size_t others = others_whole(group, condition);
    if (!group.stable || changed(number) || !plan_.groups[number].leaving.empty()) return;
    if (others < 2 || others + 1 < group.replicas.size() || group.replicas.size() != group.wanted) return;
    const Exclusion excluded = exclusion_of(number, replica.slot);
    std::optional<control::Slot> place;
    if (!spans_devices(number)) place = loads_.better_on_its_node(replica, group.bytes, kLocalTolerance);
    if (!place) place = loads_.better(replica, group.bytes, excluded.filter());
    if (!place) return;
    loads_.remove(replica);
    loads_.add({replica.group, *place}, group.bytes);
    retire(number, condition, DropGrounds::unreplaced);
  }

  control::GroupEntry& edit(uint32_t number) {
    plan_.groups[number].epoch = survey_.map.epoch + 1;
    return plan_.groups[number];
  }

  void assign(uint32_t number, control::Slot place) {
    add_member(edit(number), topology_.entry_of(place));
    loads_.add(held(number, place), groups_[number].bytes);
    count_copy(place);
  }

  void retire(uint32_t number, const ReplicaCondition& replica, DropGrounds grounds) {
    ASSERT(replica.member != 0);
    if (!may_drop_replica(groups_[number], replica, grounds)) return;
    control::GroupEntry& entry = edit(number);
    entry.leaving.push_back(replica.member);
    // The ranks decide which node serves a narrow volume, so a replacement inherits its rank.
    if (groups_[number].is_narrow && entry.replaced == replica.member && entry.members.back() == entry.last_member)
      swap_ranks(entry, std::ranges::find(entry.members, replica.member) - entry.members.begin(),
                 entry.members.size() - 1);
  }

  // Another replica may fail after one was told to leave. The leader then can't drop that one, and the failed one would
  // wait for its turn forever.
  bool keep_needed_voter(uint32_t number) {
    const std::vector<ReplicaCondition>& replicas = groups_[number].replicas;
    const auto stays = [](const ReplicaCondition& one) { return one.votes && !one.leaving; };
    const auto absent = std::ranges::count_if(replicas, [&](auto& one) { return stays(one) && one.absent; });
    const auto needed = std::ranges::find_if(replicas, [](auto& one) { return one.leaving && one.is_whole(); });
    if (absent == 0 || 2 * absent < std::ranges::count_if(replicas, stays) || needed == replicas.end()) return false;
    std::erase(edit(number).leaving, needed->member);
    return true;
  }

  // A replacement on the same node is a learner until the swap, and the leader would wait forever for one that failed.
  bool cancel_failed_swap(uint32_t number) {
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      const ReplicaCondition* successor = successor_of(number, replica);
      if (successor == nullptr || !replica.leaving || !replica.votes || successor->leaving || successor->votes)
        continue;
      if (replica.is_whole() && (successor->absent || successor->misplaced)) {
        std::erase(edit(number).leaving, replica.member);
      } else if (fate_of(*successor) != Fate::stays) {
        retire(number, *successor, DropGrounds::unreplaced);
      }
    }
    return changed(number);
  }

  // A replica that was told to leave during its absence may return, and turn out to have diverged.
  bool keep_diverged(uint32_t number) {
    const control::GroupEntry& entry = survey_.map.groups[number];
    if (entry.recovered == entry.epoch) return false;  // The operator has given it up.
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      if (std::ranges::count(entry.discarded, replica.member) > 0) continue;
      if (replica.leaving && replica.diverged && !replica.absent) std::erase(edit(number).leaving, replica.member);
    }
    return changed(number);
  }

  void erase_departed(uint32_t number) {
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      if (!replica.leaving || replica.votes) continue;
      control::GroupEntry& entry = edit(number);
      std::erase(entry.replicas, replica.place);
      std::erase(entry.members, replica.member);
      std::erase(entry.leaving, replica.member);
      std::erase(entry.diverged, replica.member);
      std::erase(entry.discarded, replica.member);
      const bool moves_locally = std::ranges::any_of(groups_[number].replicas,
                                                     [&](auto& one) { return successor_of(number, one) != nullptr; });
      if (replica.member >= entry.replaced || !moves_locally) entry.replaced = 0;
    }
  }

  const Survey& survey_;
  const std::vector<GroupCondition>& groups_;
  const bool outage_;
  const control::Topology topology_;
  const bool small_index_ssds_;
  ShardLoads loads_;
  std::vector<std::vector<const ReplicaCondition*>> surplus_;  // by group: they go when the others are whole
  std::vector<uint32_t> node_copies_;
  std::vector<uint32_t> device_copies_;
  uint32_t short_groups_ = 0;
  uint32_t local_copies_ = 0;  // groups with two replicas on one node
  bool balances_ = false;
  bool waiting_ = false;  // a repair waits for its turn
  ReplicaPlan plan_;
};

}  // namespace

ReplicaPlan plan_replicas(const Survey& survey, const std::vector<GroupCondition>& groups) {
  return ReplicaPlanner(survey, groups).run();
}

}  // namespace cairn::cluster
