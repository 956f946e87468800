#include "cluster/recovery/losses.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <string>

#include "cluster/map_changes.h"
#include "cluster/planner/places.h"
#include "cluster/sets/set_conditions.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

using LossKind = GroupRecovery::Loss;

bool is_removed_pool(const control::ClusterMap& map, control::PoolId pool) {
  return pool.value < map.pools.size() && map.pools[pool.value].removed;
}

bool has_absent_on(const GroupCondition& group, const std::set<Id128>& owners) {
  return std::ranges::any_of(group.replicas,
                             [&](const ReplicaCondition& replica) { return replica.is_absent_on(owners); });
}

// The known defects that all replicas which are left have. One that is given up may have that data.
template <typename Predicate>
std::set<LossKind> shared_defects(const GroupCondition& group, Predicate is_left) {
  if (std::ranges::none_of(group.replicas, is_left)) return {};
  std::set<LossKind> kinds{LossKind::corrupt_pages, LossKind::unreadable_keys};
  for (const ReplicaCondition& one : group.replicas) {
    if (!is_left(one)) continue;
    if (!one.corrupt) kinds.erase(LossKind::corrupt_pages);
    if (!one.lost_keys) kinds.erase(LossKind::unreadable_keys);
  }
  return kinds;
}

bool is_kept_by(const control::GroupEntry& next, const ReplicaCondition& replica) {
  return !next.replicated() ||
         (std::ranges::count(next.members, replica.member) > 0 && !next.is_leaving(replica.member));
}

bool drops_replica(const GroupCondition& group, const control::GroupEntry& next) {
  return std::ranges::any_of(group.replicas, [&](const ReplicaCondition& one) { return !is_kept_by(next, one); });
}

Losses losses_despite_redundancy(const control::ClusterMap& map, const std::vector<GroupCondition>& groups,
                                 const std::set<Id128>& owners) {
  Losses losses;
  const auto is_affected = [&](engine::GroupId id) { return has_absent_on(groups[id.value], owners); };
  for (const Set set : sets_of(map)) {
    if (std::ranges::none_of(set, is_affected) || can_do_without_absent(map, groups, set)) continue;
    std::vector<engine::GroupId>& lost = losses[{map.groups[set.front().value].pool, LossKind::fragments}];
    lost.insert(lost.end(), set.begin(), set.end());
  }
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    const GroupCondition& group = groups[id.value];
    const control::PoolId pool = map.groups[id.value].pool;
    if (!map.groups[id.value].replicated() || !is_affected(id) || is_removed_pool(map, pool)) continue;
    const auto is_left = [&](const ReplicaCondition& one) { return group.leader ? one.is_whole() : !one.absent; };
    for (const LossKind kind : shared_defects(group, is_left)) losses[{pool, kind}].push_back(id);
    const auto has_own_writes = [&](const ReplicaCondition& one) {
      return one.diverged && !one.leaving && one.is_absent_on(owners);
    };
    if (std::ranges::any_of(group.replicas, has_own_writes)) losses[{pool, LossKind::other_history}].push_back(id);
  }
  return losses;
}

// Its store has lost keys that have no other copy.
bool has_unreadable_keys(const Survey& survey, const Id128& device) {
  const std::optional<NodeReport>& report = survey.nodes.begin()->second.report;
  const Alarm* alarm = report ? report->find_alarm(kMetadataAlarm, device) : nullptr;
  return alarm != nullptr && alarm->lost_keys == Alarm::LostKeys::only_copy;
}

std::set<LossKind> losses_of_dropped(const GroupCondition& group, const control::GroupEntry& next) {
  if (!drops_replica(group, next)) return {};
  const auto is_left = [&](const ReplicaCondition& one) { return is_kept_by(next, one) && !one.absent; };
  const auto is_durable = [&](const ReplicaCondition& one) { return is_left(one) && !one.wiped; };
  std::set<LossKind> kinds = shared_defects(group, is_durable);
  if (std::ranges::any_of(group.replicas, is_left) && std::ranges::none_of(group.replicas, is_durable)) {
    // Any page of a wiped device may be overwritten, and all are lost when its node stops.
    kinds = shared_defects(group, is_left);
    kinds.insert(LossKind::corrupt_pages);
  }
  for (const ReplicaCondition& one : group.replicas) {
    if (one.diverged && !is_kept_by(next, one)) kinds.insert(LossKind::other_history);
  }
  // A dropped replica replaces a group that works.
  if (group.leader && next.survivor != 0 &&
      std::ranges::count(group.replicas, next.survivor, &ReplicaCondition::member) == 0)
    kinds.insert(LossKind::other_history);
  return kinds;
}

std::string_view why_replica_is_needed(LossKind kind) {
  if (kind == LossKind::other_history) return "a diverged replica there";
  if (kind == LossKind::unreadable_keys) return "their other replicas on devices with corrupt metadata";
  return "corrupt pages on their other replicas";
}

void add_index_losses(const Survey& survey, Losses& losses) {
  const control::ClusterMap& map = survey.map;
  for (size_t number = 0; number < map.pools.size(); ++number) {
    const control::PoolEntry& pool = map.pools[number];
    const control::PoolId id(static_cast<uint8_t>(number));
    std::set<control::PoolId> indexes = index_pools_of(map, id, survey.bucket_indexes);
    // Any bucket may have objects of a storage class.
    if (!pool.storage_classes.empty() || pool.had_storage_classes) {
      for (const auto& [data, of_buckets] : survey.bucket_indexes) indexes.insert(of_buckets.begin(), of_buckets.end());
      indexes.erase(id);
    }
    const auto loses_entries = [&](const Losses::value_type& loss) {
      const auto [of, kind] = loss.first;
      return indexes.contains(of) && kind != LossKind::index && kind != LossKind::none &&
             kind != LossKind::corrupt_pages;
    };
    if (!pool.removed && std::ranges::any_of(losses, loses_entries)) losses[{id, LossKind::index}] = pool.groups;
  }
}

}  // namespace

Losses losses_of(const Survey& survey, const RecoveryPlan& plan, const std::set<Id128>& owners) {
  const std::vector<GroupCondition> groups = assess(survey);
  Losses losses = losses_despite_redundancy(survey.map, groups, owners);
  for (const auto& [group, loss, entry] : plan.groups) {
    std::set<LossKind> kinds = losses_of_dropped(groups[group.value], entry);
    kinds.insert(loss);
    if (kinds.size() > 1) kinds.erase(LossKind::none);
    if (is_removed_pool(survey.map, entry.pool)) kinds = {LossKind::none};
    for (const LossKind kind : kinds) {
      std::vector<engine::GroupId>& affected = losses[{entry.pool, kind}];
      if (std::ranges::count(affected, group) == 0) affected.push_back(group);
    }
  }
  add_index_losses(survey, losses);
  return losses;
}

Result<Losses> losses_without(const Survey& survey, const Id128& owner) {
  TRY(RecoveryPlan plan, plan_recovery(survey, {.groups = unreplicated_groups_on(survey, owner)}));
  // A single node recreates such groups without a plan.
  const std::vector<GroupCondition> groups = assess(survey);
  for (engine::GroupId id; id.value < groups.size() && survey.map.is_single_node(); ++id) {
    const control::GroupEntry& entry = survey.map.groups[id.value];
    if (entry.replicated() || survey.map.is_coded(id) || entry.replicas.front().device != owner) continue;
    const bool is_absent = groups[id.value].replicas.front().absent;
    if (is_absent || has_unreadable_keys(survey, owner))
      plan.groups.push_back(
          {.group = id, .loss = is_absent ? LossKind::everything : LossKind::unreadable_keys, .entry = entry});
  }
  Losses losses = losses_of(survey, plan, {owner});
  std::erase_if(losses, [](const Losses::value_type& loss) { return loss.first.second == LossKind::none; });
  return losses;
}

std::set<control::PoolId> unverified_pools(const Survey& survey, const RecoveryPlan& plan,
                                           const std::set<Id128>& owners) {
  const std::vector<GroupCondition> groups = assess(survey);
  std::set<control::PoolId> pools;
  for (const auto& [group, loss, entry] : plan.groups) {
    if (loss != LossKind::everything && drops_replica(groups[group.value], entry)) pools.insert(entry.pool);
  }
  for (size_t number = 0; number < groups.size(); ++number) {
    const GroupCondition& group = groups[number];
    const auto is_intact = [&](const ReplicaCondition& one) {
      return (group.leader ? one.is_whole() : !one.absent) && !one.corrupt && !one.lost_keys;
    };
    const auto is_durable = [&](const ReplicaCondition& one) { return is_intact(one) && !one.wiped; };
    if (!group.position && has_absent_on(group, owners) && std::ranges::any_of(group.replicas, is_intact) &&
        std::ranges::count_if(group.replicas, is_durable) <= 1)
      pools.insert(survey.map.groups[number].pool);
  }
  std::erase_if(pools, [&](control::PoolId pool) { return is_removed_pool(survey.map, pool); });
  return pools;
}

std::set<control::PoolId> pools_losing_fragments(const Losses& losses) {
  std::set<control::PoolId> pools;
  for (const auto& [what, groups] : losses) {
    if (what.second == LossKind::fragments) pools.insert(what.first);
  }
  return pools;
}

Result<void> check_dispensable(const Survey& survey, const Id128& owner) {
  const std::vector<GroupCondition> groups = assess(survey);
  std::vector<std::string> reasons;
  bool may_change = true;
  for (const auto& [what, lost] : losses_despite_redundancy(survey.map, groups, {owner})) {
    const std::string_view pool = control::name_of(survey.map, what.first);
    const control::ErasureCode code = survey.map.code_of(what.first);
    reasons.push_back(
        code ? fmt::format(
                   "{} sets of pool '{}' have fewer than {} positions that are known to have all their fragments",
                   lost.size() / code.width(), pool, code.data)
             : fmt::format("{} groups of pool '{}' have {}", lost.size(), pool, why_replica_is_needed(what.second)));
    may_change &= what.second != LossKind::other_history;
    may_change &= std::ranges::all_of(lost, [&](engine::GroupId id) { return groups[id.value].leader.has_value(); });
  }
  if (reasons.empty()) return {};
  const control::NodeEntry* node = survey.map.find_node(owner);
  return Error(
      may_change ? Errc::busy : Errc::condition_failed,
      fmt::format("{0} {1} may have data that can't be rebuilt: {2}. Bring back what cairn health lists, or wait "
                  "for the rebuild; cairn check lost names the objects. To give them up: cairn {0} remove {1} "
                  "--lost",
                  node != nullptr ? "node" : "device", node != nullptr ? node->name : owner.to_string().substr(0, 8),
                  fmt::join(reasons, "; ")));
}

}  // namespace cairn::cluster
