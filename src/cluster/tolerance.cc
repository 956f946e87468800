#include "cluster/tolerance.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "cluster/planner/places.h"
#include "control/pools.h"

namespace cairn::cluster {
namespace {

uint32_t physical_domain_of(const control::Topology& topology, control::FailureDomain domain,
                            const ReplicaCondition& replica) {
  if (domain == control::FailureDomain::device && replica.shared_disk) return *replica.shared_disk;
  return topology.domain_of(domain, replica.slot.device);
}

// `domains`: one for each good replica or position. The fullest domains fail first.
uint32_t survivable_failures(std::vector<uint32_t> domains, size_t needed) {
  std::vector<size_t> counts;
  std::ranges::sort(domains);
  for (size_t i = 0; i < domains.size(); ++i) {
    if (i == 0 || domains[i] != domains[i - 1]) counts.push_back(0);
    ++counts.back();
  }
  std::ranges::sort(counts, std::greater());
  uint32_t failures = 0;
  for (size_t left = domains.size(); failures < counts.size() && left - counts[failures] >= needed; ++failures) {
    left -= counts[failures];
  }
  return failures;
}

// Learners are promoted as each catches up, so 1 + 1 + 1 voters pass through 2 + 1 + 1 on their way to 2 + 2 + 1.
// `in_sync`: the domains of the working ones among `voters`.
uint32_t failures_during_promotions(std::vector<uint32_t> in_sync, size_t voters, std::vector<uint32_t> learners) {
  // The costliest domains come first. A lost learner costs half a vote, since it adds only half a vote to the quorum.
  const auto rank = [&in_sync, learners](uint32_t domain) {
    return std::pair(2 * std::ranges::count(in_sync, domain) + std::ranges::count(learners, domain), domain);
  };
  std::ranges::sort(learners, std::greater(), rank);
  uint32_t fewest = survivable_failures(in_sync, voters / 2 + 1);
  for (const uint32_t domain : learners) {
    in_sync.push_back(domain);
    ++voters;
    fewest = std::min(fewest, survivable_failures(in_sync, voters / 2 + 1));
  }
  return fewest;
}

uint32_t failures_of_members(const control::Topology& topology, const GroupCondition& group,
                             control::FailureDomain domain) {
  const auto domains_of = [&](auto counts) {
    std::vector<uint32_t> domains;
    for (const ReplicaCondition& replica : group.replicas) {
      if (replica.is_whole() && !replica.wiped && counts(replica))
        domains.push_back(physical_domain_of(topology, domain, replica));
    }
    return domains;
  };
  const auto quorum_survives = [&](auto votes) {
    return survivable_failures(domains_of(votes),
                               static_cast<size_t>(std::ranges::count_if(group.replicas, votes)) / 2 + 1);
  };
  const std::vector<uint32_t>& earlier = group.earlier_voters;
  const auto has_voted = [&](const ReplicaCondition& one) { return std::ranges::count(earlier, one.member) > 0; };
  std::vector<uint32_t> in_sync;
  std::vector<uint32_t> learners;
  size_t members = 0;
  for (const ReplicaCondition& replica : group.replicas) {
    if (!replica.votes && (replica.absent || replica.leaving)) continue;
    ++members;
    if (!replica.wiped && (!replica.votes || replica.in_sync))
      (replica.votes ? in_sync : learners).push_back(physical_domain_of(topology, domain, replica));
  }
  const size_t voters = members - learners.size();
  // At any moment the leader may drop the leaving members, or promote a learner in the domain of another voter.
  return std::min(
      {failures_during_promotions(std::move(in_sync), voters, std::move(learners)),
       earlier.empty() ? UINT32_MAX : survivable_failures(domains_of(has_voted), earlier.size() / 2 + 1),
       quorum_survives([](const ReplicaCondition& one) { return one.votes; }),
       quorum_survives([](const ReplicaCondition& one) { return one.votes && !one.leaving; }),
       survivable_failures(domains_of([](const ReplicaCondition& one) { return !one.corrupt && !one.lost_keys; }), 1)});
}

uint32_t failures_of_group(const control::Topology& topology, const std::vector<GroupCondition>& groups,
                           engine::GroupId id, control::FailureDomain domain) {
  const auto sides = sides_of_voter_swap(topology.map(), id, groups[id.value]);
  if (sides.empty()) return failures_of_members(topology, groups[id.value], domain);
  return std::min(failures_of_members(topology, sides.front(), domain),
                  failures_of_members(topology, sides.back(), domain));
}

uint32_t failures_of_pool(const control::Topology& topology, const std::vector<GroupCondition>& groups,
                          const control::PoolEntry& pool, control::FailureDomain domain) {
  uint32_t fewest = UINT32_MAX;
  std::vector<uint32_t> domains;
  for (const engine::GroupId id : pool.groups) {
    const GroupCondition& group = groups[id.value];
    if (!group.position) {
      fewest = std::min(fewest, failures_of_group(topology, groups, id, domain));
      continue;
    }
    if (group.position->complete) domains.push_back(physical_domain_of(topology, domain, group.replicas.front()));
    if (topology.map().groups[id.value].position + 1 == pool.code.width()) {
      fewest = std::min(fewest, survivable_failures(std::exchange(domains, {}), pool.code.data));
    }
  }
  return fewest;
}

}  // namespace

Tolerance tolerance_of(const control::Topology& topology, const std::vector<GroupCondition>& groups, control::PoolId id,
                       const BucketIndexes& buckets) {
  const control::PoolEntry& pool = topology.pool(id);
  Tolerance tolerance{.domain = topology.map().rule_of(id).domain};
  tolerance.failures = failures_of_pool(topology, groups, pool, tolerance.domain);
  const auto limit_by = [&tolerance](Tolerance::Limit limit, uint32_t failures) {
    if (failures >= tolerance.failures) return;
    tolerance.failures = failures;
    tolerance.limit = limit;
  };
  const auto is_unavailable = [&](engine::GroupId group) { return !groups[group.value].leader; };
  for (const control::PoolId index : index_pools_of(topology.map(), id, buckets)) {
    if (index != id && std::ranges::any_of(topology.pool(index).groups, is_unavailable))
      tolerance.blocked_by = Tolerance::Limit::index;
    limit_by(Tolerance::Limit::index, failures_of_pool(topology, groups, topology.pool(index), tolerance.domain));
  }
  if (is_unavailable(control::kSystemGroup)) tolerance.blocked_by = Tolerance::Limit::system_group;
  limit_by(Tolerance::Limit::system_group,
           failures_of_group(topology, groups, control::kSystemGroup, tolerance.domain));
  return tolerance;
}

// This follows defer_second_vote() in replica/leadership/steering.cc.
std::vector<GroupCondition> sides_of_voter_swap(const control::ClusterMap& map, engine::GroupId id,
                                                const GroupCondition& group) {
  const control::GroupEntry& entry = map.groups[id.value];
  const std::vector<ReplicaCondition>& all = group.replicas;
  if (entry.replaced == 0 || all.size() < 4) return {};
  const auto old = std::ranges::find(all, entry.replaced, &ReplicaCondition::member);
  const auto fresh = std::ranges::find(all, entry.last_member, &ReplicaCondition::member);
  if (old == all.end() || fresh == all.end() || old == fresh || old->node != fresh->node) return {};
  const auto changes_too = [&](const ReplicaCondition& one) {
    return (!one.votes && one.member != fresh->member) || (one.leaving && one.member != old->member);
  };
  // The leader reports a learner that is ready as a voter, but not as an earlier one.
  const bool has_own_vote =
      group.earlier_voters.empty() ? fresh->votes : std::ranges::count(group.earlier_voters, fresh->member) > 0;
  if (has_own_vote || std::ranges::any_of(all, changes_too)) return {};

  GroupCondition before = group;
  before.replicas[static_cast<size_t>(old - all.begin())].leaving = false;
  std::erase_if(before.replicas, [&](const ReplicaCondition& one) { return one.member == fresh->member; });
  GroupCondition after = group;
  after.earlier_voters.clear();
  ReplicaCondition& promoted = after.replicas[static_cast<size_t>(fresh - all.begin())];
  promoted.in_sync |= !promoted.votes;  // A learner is promoted only when it has caught up.
  promoted.votes = true;
  std::erase_if(after.replicas, [&](const ReplicaCondition& one) { return one.member == old->member; });
  return {std::move(before), std::move(after)};
}

bool relies_on_separate_disks(const control::ClusterMap& map) {
  return std::ranges::any_of(control::Topology(map).pools(), [&](control::PoolId pool) {
    const control::ReplicaRule rule = map.rule_of(pool);
    return rule.domain == control::FailureDomain::device && (rule.replicas > 1 || map.code_of(pool));
  });
}

}  // namespace cairn::cluster
