// The operator's commands for a cluster that can't help itself.
#include <algorithm>
#include <utility>

#include "base/log.h"
#include "cluster/member.h"
#include "cluster/recovery/hidden_writes.h"
#include "cluster/recovery/write_off.h"
#include "cluster/sets/set_planner.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::cluster {
namespace {

constexpr Duration kConclusionTime = seconds(25);
constexpr Duration kElectionTime = seconds(10);
// For positions to compare their fragments after a start, and for those of failed uploads to be deleted.
constexpr Duration kComparisonTime = seconds(20);
constexpr Duration kSurveyPause = milliseconds(250);

Backoff between_surveys(Loop& loop, Duration timeout) { return {loop, {kSurveyPause}, loop.now() + timeout, {}}; }

}  // namespace

Task<Result<void>> Member::check_may_sweep() {
  if (!local_.map().is_cluster()) co_return Result<void>();
  CO_TRY(co_await sweep_check_.take());
  const Turn turn(sweep_check_);
  if (plane_ == nullptr) co_return Error(Errc::busy, "the node is starting or stopping");
  const std::set<Id128> unheard = witness_.unheard();
  const Survey seen = co_await controller_.survey();
  CO_TRY(check_no_hidden_writes(seen));
  co_return check_has_rejoined(seen, context_.watch.node, unheard);
}

Task<Result<Recovery>> Member::prepare_recovery(RecoveryOptions options) {
  const Time elected = context_.reactor.now() + kElectionTime;
  for (Backoff backoff = between_surveys(context_.reactor, kConclusionTime);;) {
    CO_TRY(require_planner());
    Result<Recovery> recovery = Recovery::prepare(co_await survey_with_buckets(), options);
    // A replica takes a moment to notice that its leader is gone.
    const bool may_change = recovery ? recovery->plan.electing_groups > 0 && options.confirmed != recovery->digest() &&
                                           context_.reactor.now() < elected
                                     : recovery.code() == Errc::busy;
    if (!may_change || !co_await backoff.wait()) co_return recovery;
  }
}

Task<void> Member::wait_for_leaders(RecoveryPlan plan) {
  for (Backoff backoff = between_surveys(context_.reactor, kElectionTime); !closed_;) {
    const std::vector<GroupCondition> groups = assess(co_await controller_.survey());
    if (std::ranges::all_of(plan.groups, [&](const GroupRecovery& one) { return groups[one.group.value].stable; }))
      break;
    if (!co_await backoff.wait()) break;
  }
}

Task<Result<Recovery>> Member::recover(RecoveryOptions options) {
  CO_TRY(co_await founding_.take());
  const Turn turn(founding_);
  CO_TRY(Recovery recovery, co_await prepare_recovery(options));
  if (!options.confirmed) co_return recovery;
  if (options.confirmed != recovery.digest()) {
    co_return Error(Errc::condition_failed,
                    "the state of the cluster is not the one that was confirmed; nothing was changed, run this again");
  }
  if (!recovery.is_needed()) co_return recovery;
  CO_TRY(require_planner());
  LOG(warn, "recovering {} groups{} from epoch {} of the cluster map, without {} nodes", recovery.plan.groups.size(),
      recovery.restarts_etcd ? " and etcd" : "", recovery.map.epoch, recovery.plan.lost_nodes.size());
  if (recovery.restarts_etcd) {
    CO_TRY(control::ClusterMap next, recovery.apply_with_new_etcd(addresses_.own().node));
    CO_TRY(co_await controller_.found(*plane_, std::move(next)));
  } else {
    CO_TRY(co_await change([&recovery](control::ClusterMap& next) { return recovery.apply(next); }));
  }
  co_await wait_for_leaders(recovery.plan);
  CO_TRY(co_await give_up_positions(recovery.plan.lost_nodes, pools_losing_fragments(recovery.losses)));
  if (Result<void> written_off = co_await write_off(recovery.plan.lost_nodes, true); !written_off) {
    co_return std::move(written_off)
        .error()
        .with_context("the groups are recovered, but the lost nodes still need cairn node remove NODE --dead");
  }
  co_return recovery;
}

Task<Result<void>> Member::wait_until_dispensable(Id128 owner) {
  for (Backoff backoff = between_surveys(context_.reactor, kComparisonTime);;) {
    CO_TRY(require_planner());
    const Result<void> checked = check_dispensable(co_await controller_.survey(), owner);
    if (checked.code() != Errc::busy) co_return checked;
    if (!co_await backoff.wait()) co_return Error(Errc::condition_failed, checked.error().message());
  }
}

Task<Result<void>> Member::give_up_positions(std::set<Id128> owners, std::set<control::PoolId> pools) {
  for (Backoff backoff = between_surveys(context_.reactor, kConclusionTime);;) {
    CO_TRY(require_planner());
    const std::optional<control::ClusterMap> next = abandon_positions(co_await controller_.survey(), owners, pools);
    if (!next) co_return Result<void>();
    const Result<void> changed = co_await change(replace_map_by(*next));
    if (changed.code() != Errc::condition_failed || !co_await backoff.wait()) co_return changed;
  }
}

Task<Result<void>> Member::write_off(std::set<Id128> owners, bool lost) {
  CO_TRY(const Survey survey, co_await try_write_off(owners, lost));
  co_return check_written_off(survey, owners);
}

Task<Result<Survey>> Member::try_write_off(std::set<Id128> owners, bool lost) {
  const Time until = context_.reactor.now() + kElectionTime;
  for (Backoff backoff(context_.reactor, {kSurveyPause}, Time::never(), {});;) {
    CO_TRY(require_planner());
    Survey survey = co_await controller_.survey();
    if (context_.reactor.now() >= until) co_return survey;
    if (const std::optional<control::ClusterMap> next = plan_write_off(survey, owners, lost)) {
      const Result<void> changed = co_await change(replace_map_by(*next));
      if (changed) continue;
      if (changed.code() != Errc::condition_failed) co_return changed.error();
    } else if (check_written_off(survey, owners)) {
      co_return survey;
    }
    CO_TRY(co_await backoff.wait());
  }
}

Task<Result<uint32_t>> Member::accept_loss(Id128 owner) {
  CO_TRY(const uint32_t emptied, co_await restart_groups_on(owner));
  // A device that still works is drained instead.
  const Survey survey = co_await controller_.survey();
  const auto works_there = [&](const GroupCondition& group) {
    return group.position && std::ranges::any_of(group.replicas, [&](const ReplicaCondition& replica) {
             return replica.place.device == owner && !replica.absent;
           });
  };
  if (std::ranges::any_of(assess(survey), works_there)) co_return emptied;
  const std::set<Id128> owners{owner};
  CO_TRY(co_await give_up_positions(owners, pools_losing_fragments(losses_of(survey, {}, owners))));
  co_return emptied;
}

Task<Result<uint32_t>> Member::restart_groups_on(Id128 owner) {
  for (Backoff backoff = between_surveys(context_.reactor, kConclusionTime);;) {
    CO_TRY(require_planner());
    const Survey survey = co_await controller_.survey();
    const RecoveryRequest request{.groups = unreplicated_groups_on(survey, owner)};
    if (request.groups->empty()) co_return 0;
    CO_TRY(const RecoveryPlan plan, plan_recovery(survey, request));
    const auto is_suspect = [&](const Id128& node) { return survey.nodes.at(node).state == NodeState::suspect; };
    if (plan.electing_groups > 0 || std::ranges::any_of(plan.lost_nodes, is_suspect)) {
      if (co_await backoff.wait()) continue;
      break;
    }
    CO_TRY(require_planner());
    CO_TRY(co_await change([&plan](control::ClusterMap& next) { return apply_recovery(next, plan); }));
    const auto emptied = std::ranges::count_if(plan.groups, &loses_chunks, &GroupRecovery::loss);
    if (emptied > 0)
      LOG(error, "{} groups had their only replica on {}; their data is discarded", emptied, owner.to_string());
    co_await wait_for_leaders(plan);
    co_return static_cast<uint32_t>(emptied);
  }
  co_return Error(Errc::busy,
                  "it holds the only copy of some data, and may still be running; stop it or repair its network, and "
                  "run this again");
}

Task<Result<std::vector<control::NodeEntry>>> Member::readdress(std::vector<std::string> addresses) {
  CO_TRY(require_cluster());
  co_return co_await addresses_.readdress(std::move(addresses));
}

}  // namespace cairn::cluster
