#include "scenarios/cluster/cluster_recovery.h"

#include <algorithm>

namespace cairn::scenarios {
namespace {

cluster::Survey survey_for_recovery(const ClusterWorld& world) {
  cluster::Survey survey{.map = world.map};
  for (const auto& machine : world.machines) {
    cluster::NodeObservation& seen = survey.nodes[machine->id()];
    seen.state = machine->running() ? cluster::NodeState::up : cluster::NodeState::down;
    if (!machine->running()) continue;
    cluster::NodeReport& report = seen.report.emplace(cluster::NodeReport{.epoch = machine->map().epoch});
    for (const auto* own : machine->shards()) {
      report.shards.push_back({.place = {.device = own->device, .shard = own->number},
                               .total_bytes = own->shard->usage().total_bytes,
                               .problem = own->shard->health() ? "" : "failed"});
    }
    for (const SimReactor& reactor : machine->reactors()) {
      for (const replica::KeptCopy& copy : reactor.node->groups().kept_copies())
        report.dropped.push_back(cluster::report_of(copy));
      for (const replica::Group* group : reactor.node->groups().groups()) {
        report.replicas.emplace_back(cluster::report_of(*group)).membership_committed &=
            world.has_members_of_map(group->id());
      }
    }
  }
  return survey;
}

}  // namespace

Result<cluster::RecoveryPlan> recover_groups(ClusterWorld& world, const cluster::RecoveryRequest& request) {
  TRY(cluster::RecoveryPlan plan, cluster::plan_recovery(survey_for_recovery(world), request));
  ++world.map.epoch;
  TRY(cluster::apply_recovery(world.map, {.groups = plan.groups}));
  TRY(world.map.check());
  for (const auto& machine : world.machines) {
    if (machine->running()) machine->give_map(world.map);
  }
  return plan;
}

bool finish_recoveries(ClusterWorld& world) {
  const auto has_restarted = [](const control::GroupEntry& entry) { return entry.survivor == 0; };
  if (std::ranges::all_of(world.map.groups, has_restarted)) return true;
  const cluster::Survey survey = survey_for_recovery(world);
  if (auto next = cluster::finish_recoveries(survey, cluster::assess(survey))) world.map = *std::move(next);
  return std::ranges::all_of(world.map.groups, has_restarted);
}

bool survives_without(const ClusterWorld& world, std::span<ClusterMachine* const> lost) {
  for (engine::GroupId group; group.value < world.map.group_count(); ++group) {
    if (world.map.is_coded(group)) continue;  // Its fragments stay on the disks of the lost machines.
    const ClusterMachine* leader = world.leader_of(group);
    if (leader == nullptr) return false;
    const raft::Raft& leading = leader->log(group)->raft();
    const auto has_all = [&](const auto& machine) {
      const replica::RaftLog* log = machine->log(group);
      if (log == nullptr || std::ranges::count(lost, machine.get()) > 0 ||
          world.member_of(group, *machine) != log->state().self.value)
        return false;
      const raft::Progress* progress = leading.progress(log->state().self);
      return log->health() && !log->must_copy() && progress != nullptr &&
             progress->state != raft::Progress::State::copy && log->raft().log().last_term() == leading.term() &&
             log->raft().log().last() >= leading.commit();
    };
    if (std::ranges::none_of(world.machines, has_all)) return false;
  }
  return true;
}

bool is_witnessed_beyond(const ClusterWorld& world, const ClusterMachine& machine, uint64_t position) {
  return std::ranges::all_of(world.machines, [&](const auto& other) {
    return other.get() == &machine || other->marks().witnessed[machine.device()].position > position;
  });
}

}  // namespace cairn::scenarios
