#include "cluster/recovery/recovery_plan.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <tuple>
#include <utility>

#include "cluster/planner/places.h"
#include "cluster/recovery/divergence.h"

namespace cairn::cluster {
namespace {

// A replica on a working device of a node that responds.
struct Remnant {
  control::ReplicaEntry place{};
  Id128 node{};
  uint32_t member = 0;
  LogReport log{};
  uint64_t bytes = 0;
  bool wiped = false;

  bool is_whole() const { return !log.copying; }
  bool has_diverged() const { return log.diverged; }
  bool votes_for(const Remnant& other) const {
    return !log.abstains && !log.diverged && other.log.last >= std::max(log.last, log.vote_floor);
  }
};
using Remnants = std::vector<Remnant>;

template <typename Predicate>
bool any_remnant(const Remnants& remnants, raft::MemberId member, Predicate predicate) {
  return std::ranges::any_of(remnants,
                             [&](const Remnant& one) { return one.member == member.value && predicate(one); });
}

bool can_elect(const Remnants& remnants) {
  return std::ranges::any_of(remnants, [&](const Remnant& candidate) {
    if (candidate.log.has_leader) return true;
    const auto agrees = [&](const Remnant& voter) { return voter.votes_for(candidate); };
    const auto vote_of = [&](raft::MemberId member) { return any_remnant(remnants, member, agrees) ? 1 : 0; };
    const raft::Members& members = candidate.log.members;
    return candidate.is_whole() && agrees(candidate) && members.votes(raft::MemberId(candidate.member)) &&
           members.agreed<int>(vote_of) == 1;
  });
}

// Whether the others were a quorum, and so may have committed entries that the survivor lacks.
bool may_lack_writes(const Remnants& remnants, const Remnant& survivor) {
  const auto agrees = [&](const Remnant& voter) { return voter.votes_for(survivor); };
  const auto may_be_ahead = [&](raft::MemberId member) { return any_remnant(remnants, member, agrees) ? 0 : 1; };
  return !agrees(survivor) || survivor.log.lacks_keys || survivor.log.members.agreed<int>(may_be_ahead) == 1;
}

std::optional<Remnant> most_complete_copy(Remnants remnants) {
  std::erase_if(remnants, [](const Remnant& one) { return one.is_whole(); });
  if (remnants.empty()) return std::nullopt;
  return std::ranges::max(remnants, {}, [](const Remnant& one) {
    return std::tuple(one.log.has_all_keys, one.log.last, one.bytes, !one.wiped, one.member);
  });
}

uint32_t highest_member(const control::GroupEntry& entry) {
  return std::max(entry.last_member, entry.replicated() ? std::ranges::max(entry.members) : 1U);
}

// The two sides of the groups that have a diverged replica. A replica diverges from whichever leader it meets, so one
// history can be the diverged one in some groups, and the other history in the rest.
class Divergence {
 public:
  void add_group(const Remnants& remnants) {
    if (std::ranges::none_of(remnants, &Remnant::has_diverged)) return;
    Sides& sides = groups_.emplace_back();
    for (const Remnant& one : remnants) {
      if (one.has_diverged()) {
        sides.diverged.insert(one.node);
        nodes_.insert(one.node);
      } else if (one.is_whole()) {
        sides.others.insert(one.node);
      }
    }
  }

  bool has_diverged(const Id128& node) const { return nodes_.contains(node); }

  // Whether discarding the diverged replicas leaves the same history in all groups. A node that is on the same side in
  // all of them shows that. In a large cluster, only the diverged node may have a replica of each.
  bool is_one_sided() const { return groups_.empty() || share_node(&Sides::others) || share_node(&Sides::diverged); }

  // The node that is on the other side in most of the groups in which `node` has diverged.
  std::optional<Id128> opposite_of(const Id128& node) const {
    std::map<Id128, uint32_t> counts;
    for (const Sides& sides : groups_) {
      if (!sides.diverged.contains(node)) continue;
      for (const Id128& other : sides.others) ++counts[other];
    }
    if (counts.empty()) return std::nullopt;
    return std::ranges::max_element(counts, {}, [](const auto& item) { return item.second; })->first;
  }

 private:
  struct Sides {
    std::set<Id128> diverged;
    std::set<Id128> others;
  };

  bool share_node(std::set<Id128> Sides::* side) const {
    return std::ranges::any_of(groups_.front().*side, [&](const Id128& node) {
      return std::ranges::all_of(groups_, [&](const Sides& sides) { return (sides.*side).contains(node); });
    });
  }

  std::vector<Sides> groups_;
  std::set<Id128> nodes_;  // with a diverged replica
};

class RecoveryPlanner {
 public:
  RecoveryPlanner(const Survey& survey, const RecoveryRequest& request)
      : survey_(survey),
        request_(request),
        groups_(assess(survey)),
        topology_(survey.map),
        loads_(loads_of(survey, topology_, groups_)) {
    for (const auto& [id, node] : survey.nodes) {
      if (!node.report) continue;
      for (const ReplicaReport& replica : node.report->replicas)
        reports_[{id, replica.group, replica.member}] = &replica;
      for (const ShardReport& shard : node.report->shards) {
        if (shard.problem.empty()) working_.emplace(shard.place.device, shard.place.shard);
      }
      for (const DroppedReport& copy : node.report->dropped) {
        if (copy.log && !request.groups && topology_.find(copy.place) &&
            working_.contains({copy.place.device, copy.place.shard}))
          dropped_[copy.group].push_back({.place = copy.place, .node = id, .member = copy.member, .log = *copy.log});
      }
    }
    // A pool that is being removed names its groups. Their data is given up, so their histories need not match.
    if (!request.discard_diverged || request.groups) return;
    for (engine::GroupId group; group.value < groups_.size(); ++group) discarded_.add_group(remnants_of(group));
  }

  const Divergence& discarded() const { return discarded_; }

  // Parents have lower numbers than their children, and so come first.
  Result<RecoveryPlan> run() && {
    if (!discarded_.is_one_sided()) {
      return Error(Errc::condition_failed,
                   "different nodes have diverged in different groups, so discarding those replicas could mix two "
                   "histories and lose writes of both; choose one with --keep NODE, as cairn health shows");
    }
    for (engine::GroupId group; group.value < groups_.size(); ++group) {
      // A single node recreates its unreplicated groups when their device is removed, with their keys.
      if (groups_[group.value].position ||
          (survey_.map.is_single_node() && !survey_.map.groups[group.value].replicated()))
        continue;
      if (!request_.groups || request_.groups->contains(group)) TRY(plan_group(group));
    }
    return std::move(plan_);
  }

 private:
  using Loss = GroupRecovery::Loss;

  Remnants remnants_of(engine::GroupId group) const {
    Remnants remnants;
    for (const ReplicaCondition& replica : groups_[group.value].replicas) {
      if (!working_.contains({replica.place.device, replica.place.shard})) continue;
      auto found = reports_.find({replica.node, group.value, replica.member});
      if (found == reports_.end()) found = reports_.find({replica.node, group.value, 0});
      const ReplicaReport* report = found == reports_.end() ? nullptr : found->second;
      if (report != nullptr && !report->log && !report->problem.empty()) continue;
      // One that is not open yet has nothing. A single replica (member 0) leads once it has been converted.
      remnants.push_back(
          {.place = replica.place,
           .node = replica.node,
           .member = replica.member,
           .log = report != nullptr ? report->log.value_or(LogReport{.has_leader = true}) : LogReport{.copying = true},
           .bytes = report != nullptr ? report->bytes : 0,
           .wiped = replica.wiped});
    }
    if (const auto dropped = dropped_.find(group.value); dropped != dropped_.end())
      std::ranges::copy_if(dropped->second, std::back_inserter(remnants), &Remnant::has_diverged);
    return remnants;
  }

  Result<void> plan_group(engine::GroupId group) {
    const Remnants remnants = remnants_of(group);
    if (std::ranges::any_of(remnants, &Remnant::has_diverged)) {
      resolve_divergence(group, remnants);
      return {};
    }
    if (accept_rollback(group) || unblock_copy(group, remnants) || groups_[group.value].leader) return {};
    Remnants whole = remnants;
    std::erase_if(whole, [](const Remnant& one) { return !one.is_whole(); });
    const bool has_election = can_elect(remnants) && !is_blocked_by_corrupt_page(group, whole);
    if (!has_election && whole.empty() && follow_parent(group)) return {};
    const bool is_opening = whole.empty() && remnants.size() == groups_[group.value].replicas.size();
    if (has_election || is_opening) {
      ++plan_.electing_groups;
      return {};
    }
    if (whole.empty() && restart_from_dropped(group, remnants)) return {};
    if (whole.empty()) return restart_from_copy(group, remnants) ? Result<void>() : begin_empty(group);
    put_most_advanced_first(whole);
    if (follow_choice(group, whole)) return {};
    if (!request_.keep && !request_.groups) TRY(check_one_history(whole));
    restart(group, whole, may_lack_writes(remnants, whole.front()) ? Loss::recent_writes : Loss::none);
    return {};
  }

  // The quorum needs a catch-up that a corrupt page stops, and without a quorum nobody can delete that page. The
  // dropped copy is audited before it is erased.
  bool is_blocked_by_corrupt_page(engine::GroupId group, const Remnants& whole) const {
    if (whole.size() != 1 || request_.groups) return false;
    const Remnant& only = whole.front();
    return only.log.members.voters.size() > 1 &&
           std::ranges::any_of(groups_[group.value].replicas,
                               [&](const ReplicaCondition& one) { return one.member == only.member && one.corrupt; });
  }

  // A replica without a log needs no restart: it serves again once the map marks its group as recovered.
  bool accept_rollback(engine::GroupId group) {
    const control::GroupEntry& entry = survey_.map.groups[group.value];
    const ReplicaCondition& replica = groups_[group.value].replicas.front();
    const std::optional<NodeReport>& report = survey_.nodes.at(replica.node).report;
    if (entry.replicated() || request_.groups || replica.absent || !report) return false;
    if (report->find_alarm(kRollbackAlarm, replica.place.device) == nullptr) return false;
    plan_.groups.push_back({.group = group, .loss = Loss::recent_writes, .entry = entry});
    return true;
  }

  // A wiped replica that is ahead still comes first, so that the others get its writes.
  static void put_most_advanced_first(Remnants& remnants) {
    std::ranges::sort(remnants, std::greater(), [](const Remnant& one) {
      return std::tuple(one.log.last, !one.log.lacks_keys, !one.wiped, one.member);
    });
  }

  // A rolled-back replica that is ahead of one that was not rolled back may have been written to since. The other
  // groups could then restart from the other history, so the whole recovery needs a choice.
  Result<void> check_one_history(const Remnants& whole) const {
    const auto is_trusted = [](const Remnant& one) { return !one.log.abstains; };
    const Remnant& first = whole.front();
    const auto trusted = std::ranges::find_if(whole, is_trusted);
    if (trusted == whole.end() || trusted->log.last == first.log.last || trusted->node == first.node) return {};
    // A second history needs a quorum without that replica.
    const auto is_other = [&](raft::MemberId member) { return member.value == trusted->member ? 0 : 1; };
    if (first.log.members.agreed<int>(is_other) == 0) return {};
    return Error(Errc::condition_failed,
                 fmt::format("node {0} has gone back to an earlier state, but has log entries that node {1} lacks, so "
                             "there may be two histories. To keep what was written since the rollback: cairn cluster "
                             "recover --keep {0}; to keep what node {1} has: cairn cluster recover --keep {1}",
                             survey_.map.find_node(first.node)->name, survey_.map.find_node(trusted->node)->name));
  }

  bool is_chosen(const Remnant& one) const {
    if (!request_.discard_diverged) return request_.keep == one.node;
    return !one.has_diverged() && !discarded_.has_diverged(one.node);
  }

  // Without a leader no replica notices a divergence, and the most advanced one may have either history.
  bool follow_choice(engine::GroupId group, const Remnants& whole) {
    if (!request_.keep && !request_.discard_diverged) return false;
    const auto chosen = [this](const Remnant& one) { return is_chosen(one); };
    if (whole.size() == 1 || std::ranges::all_of(whole, chosen)) return false;
    if (const auto kept = std::ranges::find_if(whole, chosen); kept != whole.end()) {
      restart(group, {*kept}, Loss::other_history);
      return true;
    }
    // The choice does not cover this group. It needs one of its own if a replica has been rolled back.
    if (std::ranges::none_of(whole, [](const Remnant& one) { return one.log.abstains; })) return false;
    ++plan_.undecided_groups;
    return true;
  }

  void resolve_divergence(engine::GroupId group, const Remnants& remnants) {
    Remnants kept = remnants;
    std::erase_if(kept,
                  [this](const Remnant& one) { return (!one.is_whole() && !one.has_diverged()) || !is_chosen(one); });
    if (kept.empty()) {
      ++plan_.undecided_groups;
      return;
    }
    put_most_advanced_first(kept);
    if (kept.front().has_diverged() || !groups_[group.value].leader)
      return restart(group, {kept.front()}, kept.front().is_whole() ? Loss::other_history : Loss::partial_copy);
    // The group goes on as it is, and the planner replaces these replicas.
    control::GroupEntry entry = survey_.map.groups[group.value];
    entry.survivor = 0;
    for (const Remnant& one : remnants) {
      if (!one.has_diverged() || std::ranges::count(entry.members, one.member) == 0) continue;
      if (!entry.is_leaving(one.member)) entry.leaving.push_back(one.member);
      entry.discarded.push_back(one.member);
    }
    plan_.groups.push_back({.group = group, .loss = Loss::other_history, .entry = std::move(entry)});
  }

  // Only one copy may fill the gaps with its own keys, and no replica with other values for them may return.
  bool unblock_copy(engine::GroupId group, const Remnants& remnants) {
    const std::optional<Remnant> copy = most_complete_copy(remnants);
    if (!copy || !copy->log.lacks_keys) return false;
    Remnants whole = remnants;
    std::erase_if(whole, [](const Remnant& one) { return !one.is_whole(); });
    if (whole.size() == 2 && copy->log.leaders_lacking_keys == 2) {
      // Both have led, and the quorum needs both, so each has all committed entries.
      restart(group, {whole.front(), *copy}, Loss::unreadable_keys);
      survivors_.erase(group);  // it has missed no split
      return true;
    }
    if (whole.size() != 1) return false;
    control::GroupEntry entry = survey_.map.groups[group.value];
    entry.survivor = 0;
    std::erase(entry.leaving, copy->member);
    const auto stays = [&](const Remnant& one) { return one.is_whole() || one.member == copy->member; };
    for (const uint32_t member : entry.members) {
      if (!any_remnant(remnants, raft::MemberId(member), stays) && !entry.is_leaving(member))
        entry.leaving.push_back(member);
    }
    give_up_silent_nodes(group);
    plan_.groups.push_back({.group = group, .loss = Loss::unreadable_keys, .entry = std::move(entry)});
    return true;
  }

  // A dropped replica may be old, but it is better than a copy that lacks keys.
  bool restart_from_dropped(engine::GroupId group, const Remnants& remnants) {
    Remnants& dropped = dropped_[group.value];
    if (dropped.empty()) return false;
    put_most_advanced_first(dropped);
    const std::optional<Remnant> copy = most_complete_copy(remnants);
    if (copy && copy->log.has_all_keys) return false;
    restart(group, {dropped.front()}, dropped.front().is_whole() ? Loss::recent_writes : Loss::partial_copy);
    return true;
  }

  bool restart_from_copy(engine::GroupId group, const Remnants& remnants) {
    std::optional<Remnant> copy = most_complete_copy(remnants);
    if (!copy || (!copy->log.has_all_keys && (copy->bytes == 0 || group == control::kSystemGroup))) return false;
    // As in CopyInstaller::finish_alone().
    if (copy->log.members.voters.empty()) copy->log.last_hash = survey_.map.groups[group.value].range.last;
    restart(group, {*copy}, Loss::partial_copy);
    return true;
  }

  void give_up_silent_nodes(engine::GroupId group) {
    for (const ReplicaCondition& replica : groups_[group.value].replicas) {
      if (!survey_.is_up(replica.node)) plan_.lost_nodes.insert(replica.node);
    }
  }

  bool follow_parent(engine::GroupId group) {
    const control::GroupEntry& entry = survey_.map.groups[group.value];
    const auto parent = survivors_.find(entry.parent);
    if (entry.split_epoch == 0 || parent == survivors_.end() || parent->second.log.last_hash < entry.range.first)
      return false;
    Remnant child = parent->second;
    child.log = {.copying = child.log.copying};
    restart(group, {child}, child.is_whole() ? Loss::recent_writes : Loss::partial_copy);
    return true;
  }

  Result<void> begin_empty(engine::GroupId group) {
    if (group == control::kSystemGroup) {
      return Error(
          Errc::condition_failed,
          "no replica with the keys of group 0 is left, which are the users and the names of all buckets, volumes "
          "and file systems; bring back a node or device that has one");
    }
    const control::GroupEntry& entry = survey_.map.groups[group.value];
    const std::optional<control::Slot> slot = loads_.best(group, 0, [](uint32_t) { return true; });
    if (slot) loads_.add({group, *slot}, 0);
    // If the pool's rule allows no device that is left, the planner moves the group when there is one.
    const std::optional<control::ReplicaEntry> place = slot ? topology_.entry_of(*slot) : any_place();
    if (!place) return Error(Errc::no_space, fmt::format("no working device is left for group {}", group.value));
    restart(group, {{.place = *place, .member = highest_member(entry) + 1, .log = {.last_hash = entry.range.last}}},
            Loss::everything);
    return {};
  }

  std::optional<control::ReplicaEntry> any_place() const {
    for (const auto& [device, shard] : working_) {
      const control::ReplicaEntry place{.device = device, .shard = shard};
      if (topology_.find(place)) return place;
    }
    return std::nullopt;
  }

  // From the first of `kept`. The others follow it like replicas that are behind, so that their data stays.
  void restart(engine::GroupId group, const Remnants& kept, Loss loss) {
    control::GroupEntry entry = survey_.map.groups[group.value];
    entry.survivor = kept.front().member;
    ASSERT(entry.survivor != 0);
    entry.last_member = std::max(highest_member(entry), entry.survivor);
    entry.replicas.clear();
    entry.members.clear();
    entry.leaving.clear();
    entry.diverged.clear();
    entry.discarded.clear();
    for (const Remnant& one : kept) {
      entry.replicas.push_back(one.place);
      entry.members.push_back(one.member);
    }
    give_up_silent_nodes(group);
    survivors_[group] = kept.front();
    plan_.groups.push_back({.group = group, .loss = loss, .entry = std::move(entry)});
  }

  const Survey& survey_;
  const RecoveryRequest& request_;
  const std::vector<GroupCondition> groups_;
  const control::Topology topology_;
  control::ShardLoads loads_;
  std::map<std::tuple<Id128, uint32_t, uint32_t>, const ReplicaReport*> reports_;  // by node, group and member
  std::set<std::pair<Id128, uint32_t>> working_;                                   // devices and their shards
  std::map<engine::GroupId, Remnant> survivors_;
  std::map<uint32_t, Remnants> dropped_;  // by group: copies that are out of the map, and not erased
  Divergence discarded_;                  // empty unless the request discards the diverged replicas of all groups
  RecoveryPlan plan_;
};

}  // namespace

Result<RecoveryPlan> plan_recovery(const Survey& survey, const RecoveryRequest& request) {
  ASSERT(!request.keep || !request.discard_diverged);
  return RecoveryPlanner(survey, request).run();
}

std::string divergence_cure(const Survey& survey, const Id128& node) {
  const auto keep = [](const Id128& id) { return "cairn cluster recover --keep " + id.to_string().substr(0, 8); };
  const RecoveryRequest request{.discard_diverged = true};
  RecoveryPlanner planner(survey, request);
  const std::optional<Id128> opposite = planner.discarded().opposite_of(node);
  const Result<RecoveryPlan> discarding = std::move(planner).run();
  std::string cure = "to keep them: " + keep(node);
  if (discarding && discarding->undecided_groups == 0) {
    cure += "; to give them up: cairn cluster recover --discard-diverged";
  } else if (opposite) {
    cure += "; to give them up: " + keep(*opposite);
  }
  return cure;
}

Result<void> apply_recovery(control::ClusterMap& map, const RecoveryPlan& plan) {
  for (const auto& [group, loss, planned] : plan.groups) {
    control::GroupEntry& entry = map.groups.at(group.value);
    if (entry.recovered > planned.epoch) continue;  // a MapChange may be applied twice
    if (entry.epoch != planned.epoch) return Error(Errc::busy, "the cluster map has just changed; run this again");
    entry = planned;
    // A single replica takes equal epochs to mean that the split may not be durable yet.
    if (!entry.replicated() && entry.split_epoch == entry.epoch) entry.split_epoch = map.epoch;
    entry.epoch = entry.recovered = map.epoch;
    ++entry.losses;
    if (loses_chunks(loss)) entry.lost_chunks = map.epoch;
    if (loss != GroupRecovery::Loss::none) {
      entry.lost_writes = map.epoch;
      entry.losses_at_lost_writes = entry.losses;
    }
  }
  for (control::NodeEntry& node : map.nodes) {
    if (plan.lost_nodes.contains(node.id)) node.draining = node.removing = true;
  }
  return {};
}

std::optional<control::ClusterMap> finish_recoveries(const Survey& survey, const std::vector<GroupCondition>& groups) {
  std::optional<control::ClusterMap> next;
  for (size_t group = 0; group < groups.size(); ++group) {
    if (survey.map.groups[group].survivor == 0 || !groups[group].stable) continue;
    if (!next) ++next.emplace(survey.map).epoch;
    next->groups[group].survivor = 0;
  }
  return next;
}

}  // namespace cairn::cluster
