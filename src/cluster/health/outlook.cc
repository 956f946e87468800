#include "cluster/health/outlook.h"

#include <algorithm>

#include "cluster/recovery/recovery_plan.h"

namespace cairn::cluster {
namespace {

constexpr Duration kUsualElectionTime = seconds(3);

// It may have just lost its leader, and enough replicas are left.
bool may_be_electing(const GroupCondition& group) {
  const auto absent = static_cast<size_t>(std::ranges::count(group.replicas, true, &ReplicaCondition::absent));
  return 2 * absent < group.replicas.size() &&
         std::ranges::all_of(group.replicas, [&](auto& replica) { return replica.absent_for < kUsualElectionTime; });
}

bool may_etcd_be_electing(const Survey& survey) {
  const auto works = [&](const control::NodeEntry& node) { return node.runs_etcd && survey.is_up(node.id); };
  const auto members = std::ranges::count(survey.map.nodes, true, &control::NodeEntry::runs_etcd);
  return survey.etcd.failed_for < kUsualElectionTime && 2 * std::ranges::count_if(survey.map.nodes, works) > members;
}

}  // namespace

Outlook outlook_of(const Survey& survey, const std::vector<GroupCondition>& groups) {
  Outlook outlook{.outage = is_outage(survey, groups)};
  std::set<engine::GroupId> electing;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    if (!groups[id.value].leader && !groups[id.value].position)
      (may_be_electing(groups[id.value]) ? electing : outlook.stuck).insert(id);
  }
  // The absence of a node that responds to pings and sends no report has no duration, so the others' logs must tell.
  if (!electing.empty() && survey.map.is_cluster()) {
    if (const Result<RecoveryPlan> recovery = plan_recovery(survey, {.groups = electing})) {
      for (const GroupRecovery& restart : recovery->groups) outlook.stuck.insert(restart.group);
    } else {
      outlook.stuck.merge(electing);
    }
  }
  outlook.needs_recovery =
      (!survey.etcd.problem.empty() && !may_etcd_be_electing(survey)) ||
      std::ranges::any_of(outlook.stuck, [&](engine::GroupId id) { return groups[id.value].wanted > 1; });
  return outlook;
}

}  // namespace cairn::cluster
