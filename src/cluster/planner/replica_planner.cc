#include "cluster/planner/replica_planner.h"

#include <algorithm>
#include <functional>
#include <map>
#include <numeric>
#include <tuple>

#include "base/assert.h"
#include "cluster/planner/shard_loads.h"

namespace cairn::cluster {
namespace {

// Copies assigned to one node at a time. It makes only a few at once; a short queue lets urgent ones overtake.
constexpr uint32_t kCopiesPerNode = 16;
// Groups that are a replica short because it moves within its node.
constexpr uint32_t kLocalMoves = 4;

enum class Fate : uint8_t {
  stays,
  drains,    // works, and is to move
  lost,      // absent for too long: replaced if there is a place
  given_up,  // absent, and the operator says that it will not return
};

class ReplicaPlanner {
 public:
  ReplicaPlanner(const Survey& survey, const std::vector<GroupCondition>& groups)
      : survey_(survey),
        groups_(groups),
        wanted_(survey.wanted_replicas()),
        outage_(is_outage(survey, groups)),
        loads_(survey),
        surplus_(groups.size(), nullptr),
        plan_{.groups = survey.map.groups} {}

  ReplicaPlan run() && {
    count_replicas();
    std::vector<size_t> order(groups_.size());
    std::iota(order.begin(), order.end(), 0);
    std::ranges::sort(order, {}, [&](size_t group) { return std::pair(groups_[group].whole_replicas(), group); });
    for (const size_t group : order) repair(group);
    const bool all_up = std::ranges::all_of(survey_.map.nodes, [&](auto& node) { return survey_.is_up(node.id); });
    if (all_up && !waiting_) balance();
    return std::move(plan_);
  }

 private:
  Fate fate_of(const ReplicaCondition& replica) const {
    const control::NodeEntry& node = *survey_.map.find_node(replica.node);
    const bool device_drains = survey_.map.find_device(replica.place.device)->draining;
    if (replica.absent && (node.removing || (device_drains && survey_.is_up(node.id)))) return Fate::given_up;
    if (replica.absent && replica.absent_for >= survey_.rebuild_after && !outage_) return Fate::lost;
    return node.draining || node.removing || device_drains ? Fate::drains : Fate::stays;
  }

  bool changed(size_t group) const { return plan_.groups[group].epoch > survey_.map.epoch; }

  // Has its replicas and no others, and nothing is in flight.
  bool is_at_rest(size_t number) const {
    const GroupCondition& group = groups_[number];
    return group.stable && !changed(number) && group.replicas.size() == wanted_ &&
           std::ranges::all_of(group.replicas, [&](const ReplicaCondition& replica) {
             return replica.is_whole() && !replica.leaving && fate_of(replica) == Fate::stays;
           });
  }

  // The replica that the group misses least. Not the newest one for its load, or a move would undo itself.
  const ReplicaCondition* most_dispensable(const GroupCondition& group, uint32_t newest) const {
    const auto rank = [&](const ReplicaCondition& replica) {
      return std::tuple(fate_of(replica), replica.absent, replica.member != newest, loads_.load(replica.place));
    };
    return &*std::ranges::max_element(group.replicas, {}, rank);
  }

  // As they will be when the moves in flight have ended.
  void count_replicas() {
    for (const GroupCondition& group : groups_) {
      for (const ReplicaCondition& replica : group.replicas) {
        if (replica.leaving) continue;
        const bool copies = group.leader && !replica.votes;
        loads_.add(replica.place, copies ? group.bytes : 0);
        if (copies) ++copies_[replica.node];
      }
    }
    for (size_t number = 0; number < groups_.size(); ++number) {
      const GroupCondition& group = groups_[number];
      const control::GroupEntry& entry = plan_.groups[number];
      if (group.whole_replicas() < wanted_ || !entry.leaving.empty()) ++short_groups_;
      if (group.replicas.size() <= wanted_ || !entry.leaving.empty()) continue;
      surplus_[number] = most_dispensable(group, entry.last_member);
      loads_.remove(surplus_[number]->place);
    }
  }

  void repair(size_t number) {
    const GroupCondition& group = groups_[number];
    if (!group.stable) return;
    if (!plan_.groups[number].leaving.empty()) return erase_departed(number);
    for (const ReplicaCondition& replica : group.replicas) {
      const Fate fate = fate_of(replica);
      const bool useless = fate == Fate::given_up || (fate != Fate::stays && !replica.votes);
      if (useless && others_whole(group, replica) > 0) return retire(number, replica);
    }
    const auto stays = [&](const ReplicaCondition& replica) { return fate_of(replica) == Fate::stays; };
    for (auto have = static_cast<uint32_t>(std::ranges::count_if(group.replicas, stays)); have < wanted_; ++have) {
      if (!find_place(number, false)) return make_room(number);
      const auto place = find_place(number, true);
      if (!place) {
        waiting_ = true;
        return;
      }
      assign(number, *place);
    }
    const ReplicaCondition* surplus = surplus_[number];
    if (!changed(number) && surplus != nullptr && others_whole(group, *surplus) >= wanted_) retire(number, *surplus);
  }

  static size_t others_whole(const GroupCondition& group, const ReplicaCondition& replica) {
    return group.whole_replicas() - (replica.is_whole() ? 1 : 0);
  }

  // On a node without a replica of the group.
  std::optional<control::ReplicaEntry> find_place(size_t number, bool within_limit) {
    std::vector<Id128> taken;
    for (const auto& place : plan_.groups[number].replicas)
      taken.push_back(survey_.map.find_device(place.device)->node);
    return loads_.best(groups_[number].bytes, [&](const Id128& node, const control::ReplicaEntry&) {
      return std::ranges::find(taken, node) == taken.end() && (!within_limit || copies_[node] < kCopiesPerNode);
    });
  }

  // No other node can take a replica. One that must go may have a place on its own node, once it has left.
  void make_room(size_t number) {
    if (changed(number)) return;
    const GroupCondition& group = groups_[number];
    for (const ReplicaCondition& replica : group.replicas) {
      const Fate fate = fate_of(replica);
      const size_t others = others_whole(group, replica);
      if (fate == Fate::stays || others == 0) continue;
      const auto own_node = [&](const Id128& node, const control::ReplicaEntry&) { return node == replica.node; };
      if (!survey_.map.find_node(replica.node)->removing && !loads_.best(group.bytes, own_node)) continue;
      if (fate == Fate::drains) {
        if (others + 1 < group.replicas.size() || short_groups_ >= kLocalMoves) return;
        ++short_groups_;
      }
      return retire(number, replica);
    }
    ++plan_.without_place;
  }

  // From the most loaded shard first, or shards would give replicas away that they must get back. False: no more now.
  bool move_one() {
    std::vector<std::pair<ShardLoads::Load, size_t>> sources;
    for (size_t number = 0; number < groups_.size(); ++number) {
      if (is_at_rest(number)) sources.emplace_back(loads_.load(most_dispensable(groups_[number], 0)->place), number);
    }
    std::ranges::sort(sources, std::greater());
    for (const auto& [load, number] : sources) {
      const auto place = find_place(number, false);
      if (!place || loads_.load(*place, 1) >= load) continue;
      if (copies_[survey_.map.find_device(place->device)->node] >= kCopiesPerNode) return false;
      loads_.remove(most_dispensable(groups_[number], 0)->place);
      assign(number, *place);
      return true;
    }
    return false;
  }

  void balance() {
    while (move_one()) {
    }
    // Last, and only with two replicas to spare: these moves cost redundancy while they run.
    for (size_t number = 0; number < groups_.size(); ++number) {
      if (!is_at_rest(number)) return;
    }
    if (wanted_ >= 3) balance_within_nodes();
  }

  void balance_within_nodes() {
    for (size_t number = 0; number < groups_.size() && short_groups_ < kLocalMoves; ++number) {
      for (const ReplicaCondition& replica : groups_[number].replicas) {
        const auto place = loads_.best(groups_[number].bytes, [&](const Id128& node, const control::ReplicaEntry& to) {
          return node == replica.node && to.device != replica.place.device;
        });
        if (!place || loads_.load(*place, 1).shard >= loads_.load(replica.place).shard) continue;
        loads_.remove(replica.place);
        loads_.add(*place, groups_[number].bytes);
        ++short_groups_;
        retire(number, replica);
        break;
      }
    }
  }

  control::GroupEntry& edit(size_t number) {
    plan_.groups[number].epoch = survey_.map.epoch + 1;
    return plan_.groups[number];
  }

  void assign(size_t number, const control::ReplicaEntry& place) {
    control::GroupEntry& entry = edit(number);
    // The one replica that has the data is the only founder: empty founders could outvote it.
    if (!entry.replicated()) {
      entry.members = {1};
      entry.founders = 1;
    }
    entry.last_member = std::max(entry.last_member, std::ranges::max(entry.members)) + 1;
    entry.members.push_back(entry.last_member);
    entry.replicas.push_back(place);
    loads_.add(place, groups_[number].bytes);
    ++copies_[survey_.map.find_device(place.device)->node];
  }

  void retire(size_t number, const ReplicaCondition& replica) {
    ASSERT(replica.member != 0);
    ASSERT(others_whole(groups_[number], replica) > 0);
    edit(number).leaving.push_back(replica.member);
  }

  void erase_departed(size_t number) {
    for (const ReplicaCondition& replica : groups_[number].replicas) {
      if (!replica.leaving || replica.votes) continue;
      control::GroupEntry& entry = edit(number);
      std::erase(entry.replicas, replica.place);
      std::erase(entry.members, replica.member);
      std::erase(entry.leaving, replica.member);
    }
  }

  const Survey& survey_;
  const std::vector<GroupCondition>& groups_;
  const uint32_t wanted_;
  const bool outage_;
  ShardLoads loads_;
  std::vector<const ReplicaCondition*> surplus_;  // by group: the one that goes when the others are whole
  std::map<Id128, uint32_t> copies_;              // by node
  uint32_t short_groups_ = 0;
  bool waiting_ = false;  // a repair waits for its turn
  ReplicaPlan plan_;
};

}  // namespace

ReplicaPlan plan_replicas(const Survey& survey, const std::vector<GroupCondition>& groups) {
  return ReplicaPlanner(survey, groups).run();
}

}  // namespace cairn::cluster
