#include "cluster/controller.h"

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "cluster/addresses/own_address.h"
#include "cluster/map_changes.h"
#include "cluster/planner/planner.h"
#include "cluster/recovery/divergence.h"
#include "cluster/recovery/recovery_plan.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::cluster {
namespace {

constexpr Duration kIdleRound = seconds(1);
constexpr Duration kBusyRound = milliseconds(200);
// On a single node most steps of a plan take a few journal writes, so the rounds after a change of the map are shorter.
constexpr Duration kFirstRoundAlone = milliseconds(5);
constexpr Duration kBusyRoundAlone = milliseconds(100);

void log_plan(const control::ClusterMap& before, const control::ClusterMap& after) {
  size_t added = 0;
  size_t removed = 0;
  if (after.groups.size() > before.groups.size()) {
    LOG(info, "cluster map {}: {} groups are split", after.epoch, after.groups.size() - before.groups.size());
  }
  for (size_t group = 0; group < before.groups.size(); ++group) {
    const size_t had = before.groups[group].replicas.size();
    const size_t has = after.groups[group].replicas.size();
    (has > had ? added : removed) += std::max(had, has) - std::min(had, has);
  }
  if (added + removed > 0) LOG(info, "cluster map {}: {} replicas added, {} removed", after.epoch, added, removed);
  for (const control::NodeEntry& node : before.nodes) {
    const control::NodeEntry* now = after.find_node(node.id);
    if (now == nullptr) {
      LOG(info, "cluster map {}: node {} is removed", after.epoch, node.name);
    } else if (now->runs_etcd != node.runs_etcd) {
      LOG(info, "cluster map {}: node {} {} etcd", after.epoch, node.name, now->runs_etcd ? "joins" : "leaves");
    }
  }
}

}  // namespace

Controller::Controller(const Context& context)
    : context_(context),
      epoch_gauge_(context.registry.gauge("cluster_map_epoch", "Epoch of this node's cluster map; 0 on a single node")),
      unreachable_gauge_(context.registry.gauge("cluster_nodes_unreachable", "Nodes that do not respond to this node")),
      etcd_gauge_(context.registry.gauge("cluster_etcd_up", "1 while this node reaches an etcd with a quorum")),
      controller_gauge_(context.registry.gauge("cluster_controller", "1 on the node that is the controller")),
      group_gauges_(context.registry),
      planning_alone_(context.reactor, 1),
      founding_(context.reactor, 1),
      wanted_(context.reactor),
      scope_(context.reactor) {}

void Controller::start(ControlPlane* plane, control::NodeEntry self) {
  ASSERT(plane_ == nullptr);
  plane_ = plane;
  self_ = std::move(self);
  wanted_.set();
  if (scope_.running() == 0) scope_.spawn(&Controller::run, this);
}

Task<void> Controller::close() {
  scope_.cancel();
  if (plane_ != nullptr) plane_->interrupt();
  co_await scope_.join();
}

Task<void> Controller::run() {
  while (!scope_.token().cancelled()) {
    wanted_.reset();
    const Time due = co_await (plane_ == nullptr ? round_alone() : round_with_etcd());
    Deadline next(context_.reactor, due, scope_.token());
    (void)co_await wanted_.wait(next.token());
  }
}

Task<Time> Controller::round_alone() {
  if (context_.local.map().redundant_groups() == 0) co_return Time::never();
  if (!co_await planning_alone_.take(1, scope_.token())) co_return Time::never();
  const Turn turn(planning_alone_);
  // The node may have formed a cluster while this waited for its turn.
  if (context_.local.map().is_cluster()) co_return Time::never();
  const Survey seen = co_await survey();
  const bool busy = co_await steer(&seen);
  const bool changed = std::exchange(epoch_alone_, context_.local.map().epoch) != context_.local.map().epoch;
  pause_alone_ = changed ? kFirstRoundAlone : std::min(pause_alone_ + kFirstRoundAlone, kBusyRoundAlone);
  co_return context_.reactor.now() + (busy ? pause_alone_ : kIdleRound);
}

Task<Time> Controller::round_with_etcd() {
  context_.peers.follow_map();
  const Result<void> polled = co_await poll();
  if (scope_.token().cancelled()) co_return Time::never();
  if (polled.has_value() != etcd_.problem.empty()) {
    if (polled) LOG(info, "etcd is available again");
    if (!polled) LOG(warn, "etcd is unavailable, so the cluster map can't change: {}", polled.error().message());
  }
  etcd_.problem = polled ? "" : polled.error().message();
  etcd_failing_since_ = polled ? Time::never() : std::min(etcd_failing_since_, context_.reactor.now());
  if (!polled) live_nodes_.clear();
  etcd_.controller = live_nodes_.empty() ? Id128{} : live_nodes_.front();

  const bool controls = etcd_.controller == context_.node;
  const control::ClusterMap& map = context_.local.map();
  epoch_gauge_.set(static_cast<int64_t>(map.epoch));
  unreachable_gauge_.set(std::ranges::count_if(map.nodes, [&](auto& n) { return !context_.peers.answers(n.id); }));
  etcd_gauge_.set(polled ? 1 : 0);
  controller_gauge_.set(controls ? 1 : 0);
  // Without etcd, HealthMetrics sets these gauges.
  if (polled && !controls) group_gauges_.set({});
  bool busy = polled && !etcd_matches(map, etcd_.members);
  if (controls) busy = co_await steer_or_resign() || busy;
  co_return context_.reactor.now() + (busy ? kBusyRound : kIdleRound);
}

Task<Result<void>> Controller::poll() {
  CO_TRY(co_await founding_.take(1, scope_.token()));
  const Turn turn(founding_);
  if (followed_.epoch != context_.local.map().epoch) followed_ = context_.local.map();
  std::vector<EtcdMember> members;
  bool member_failing = false;
  bool distrusts_member = std::exchange(distrusts_member_, false);
  auto polled = co_await offload(context_.control_thread, context_.reactor, [&]() -> Result<ControlPlane::Round> {
    if (distrusts_member || plane_->must_discard_member(followed_)) TRY(plane_->discard_member(followed_));
    distrusts_member = false;
    if (!has_same_addresses(*followed_.find_node(self_.id), self_)) {
      plane_->locate(followed_);
      return Error(Errc::unavailable, "the cluster map has another address for this node");
    }
    plane_->follow(followed_);
    member_failing = plane_->member_failing();
    TRY(ControlPlane::Round round, plane_->poll());
    TRY(members, plane_->client().members());
    return round;
  });
  member_failing_ = member_failing;
  distrusts_member_ |= distrusts_member;
  CO_TRY(ControlPlane::Round round, std::move(polled));
  etcd_.members = std::move(members);
  live_nodes_ = std::move(round.live_nodes);
  if (round.map) not_adopted_ = std::move(round.map);
  if (not_adopted_) {
    CO_TRY(co_await context_.local.adopt(*not_adopted_));
    not_adopted_.reset();
  }
  co_return Result<void>();
}

Task<Survey> Controller::survey() {
  Survey survey = co_await context_.peers.survey(live_nodes_);
  diverged_.update(survey);
  survey.etcd = etcd_;
  if (!etcd_.problem.empty()) survey.etcd.failed_for = context_.reactor.now() - etcd_failing_since_;
  co_return survey;
}

Task<bool> Controller::steer_or_resign() {
  const Survey seen = co_await survey();
  // Others that etcd hears from may see the cluster better.
  const auto reached = std::ranges::count_if(live_nodes_, [&](const Id128& id) { return context_.peers.answers(id); });
  const auto is_fit = [&](const Id128& id) {
    if (!seen.nodes.contains(id) || !seen.is_up(id)) return false;
    // The controller must still know of diverged replicas when their node has stopped.
    const NodeReport& report = *seen.nodes.at(id).report;
    return !report.demoted &&
           std::ranges::none_of(report.alarms, [](const Alarm& alarm) { return alarm.code == kDivergenceAlarm; });
  };
  if (2 * static_cast<size_t>(reached) < live_nodes_.size() ||
      (!is_fit(context_.node) && std::ranges::any_of(live_nodes_, is_fit))) {
    co_await offload(context_.control_thread, context_.reactor, [&] { plane_->resign(); });
    co_return false;
  }
  co_return co_await steer(&seen);
}

Task<bool> Controller::steer(const Survey* seen) {
  std::vector<GroupCondition> groups;
  const Plan next = co_await offload(context_.control_thread, context_.reactor, [&] {
    groups = assess(*seen);
    if (auto finished = finish_recoveries(*seen, groups)) return Plan{.map = std::move(finished)};
    Plan planned = plan(*seen, groups);
    if (planned.stray_etcd_member) (void)plane_->client().remove(*planned.stray_etcd_member);
    return planned;
  });
  group_gauges_.set(groups);
  if (!next.map) co_return has_work_in_flight(groups);
  const Result<void> changed = co_await change(replace_map_by(*next.map));
  if (changed) log_plan(seen->map, *next.map);
  // The next round reports a failure of etcd.
  if (changed || changed.code() == Errc::condition_failed || plane_ != nullptr) co_return true;
  if (!scope_.token().cancelled()) LOG(warn, "can't change the cluster map: {}", changed.error().to_string());
  co_return false;
}

Task<Result<void>> Controller::publish(control::ClusterMap map) {
  CO_TRY(co_await context_.local.adopt(std::move(map)));
  context_.peers.spread_map();
  co_return Result<void>();
}

Task<Result<void>> Controller::change(MapChange change) {
  if (!context_.local.map().is_cluster()) {
    Result<void> applied;
    CO_TRY(co_await context_.change_alone([&](control::ClusterMap& map) { applied = change(map); }));
    wanted_.set();
    co_return applied;
  }
  ASSERT(plane_ != nullptr);
  auto map = co_await offload(context_.control_thread, context_.reactor, [&] { return plane_->change(change); });
  if (map.code() == Errc::unavailable) {
    co_return std::move(map).error().with_context("the cluster map can't change while etcd is unavailable");
  }
  if (!map) co_return std::move(map).error();
  co_return co_await publish(*std::move(map));
}

Task<Result<void>> Controller::found(ControlPlane& plane, control::ClusterMap map) {
  CO_TRY(co_await founding_.take(1, scope_.token()));
  const Turn turn(founding_);
  CO_TRY(co_await offload(context_.control_thread, context_.reactor, [&] { return plane.found(map); }));
  etcd_ = {};
  etcd_failing_since_ = Time::never();
  not_adopted_.reset();
  wanted_.set();
  co_return co_await publish(std::move(map));
}

}  // namespace cairn::cluster
