#include "cluster/recovery/recovery.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/crc32c.h"
#include "cluster/map_changes.h"

namespace cairn::cluster {
namespace {

// Longer than etcd needs to start and elect a leader.
constexpr Duration kEtcdLostAfter = seconds(8);

Result<void> check_conclusive(const Survey& survey) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    const NodeObservation& seen = survey.nodes.at(node.id);
    if (seen.state == NodeState::suspect) {
      return Error(Errc::busy, fmt::format("node {} does not respond here, but may still be running; stop it or repair "
                                           "its network, and run this again",
                                           node.name));
    }
    if (!seen.report) continue;
    if (seen.report->epoch > survey.map.epoch)
      return Error(Errc::busy, "another node has a newer cluster map; run this again in a moment");
  }
  if (survey.etcd.problem.empty() || survey.etcd.failed_for >= kEtcdLostAfter) return {};
  return Error(Errc::busy, "etcd may be electing a leader; run this again in a moment");
}

}  // namespace

Result<Recovery> Recovery::prepare(const Survey& survey, const RecoveryOptions& options) {
  RecoveryRequest request{.discard_diverged = options.discard_diverged};
  if (!options.keep.empty()) {
    if (options.discard_diverged)
      return Error(Errc::invalid_argument, "either keep a node's history, or discard the diverged replicas");
    TRY(const control::NodeEntry node, find_node(survey.map, options.keep));
    request.keep = node.id;
  }
  TRY(check_conclusive(survey));
  if (request.keep && !survey.is_up(*request.keep)) {
    return Error(Errc::condition_failed,
                 fmt::format("node {} does not respond, so its history can't be kept; start it, and run this again",
                             survey.map.find_node(*request.keep)->name));
  }
  Recovery recovery{.map = survey.map, .restarts_etcd = !survey.etcd.problem.empty()};
  TRY(recovery.plan, plan_recovery(survey, request));
  std::set<Id128> silent;
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) silent.insert(node.id);
  }
  // So many could run an etcd of their own.
  if (recovery.restarts_etcd && 2 * silent.size() >= survey.map.nodes.size())
    recovery.plan.lost_nodes = std::move(silent);
  recovery.losses = losses_of(survey, recovery.plan, recovery.plan.lost_nodes);
  recovery.unverified = unverified_pools(survey, recovery.plan, recovery.plan.lost_nodes);
  return recovery;
}

std::string Recovery::digest() const {
  std::string text = fmt::format("{} {}", map.cluster.to_string(), restarts_etcd);
  for (const Id128& node : plan.lost_nodes) text += node.to_string();
  for (const GroupRecovery& one : plan.groups) {
    text += fmt::format(" {}:{}:{}:{}", one.group.value, static_cast<int>(one.loss), one.entry.survivor,
                        one.entry.recovered);
  }
  for (const auto& [what, groups] : losses)
    text += fmt::format(" {}:{}", what.first.value, static_cast<int>(what.second));
  return fmt::format("{:08x}", crc32c(text.data(), text.size()));
}

Result<void> Recovery::apply(control::ClusterMap& next) const { return apply_recovery(next, plan); }

Result<control::ClusterMap> Recovery::apply_with_new_etcd(const control::NodeEntry& self) const {
  control::ClusterMap next = map;
  // The groups are marked with the epoch that the map will have.
  next.epoch = with_new_etcd(map, self).epoch;
  TRY(apply(next));
  next.epoch = map.epoch;
  return with_new_etcd(std::move(next), self);
}

}  // namespace cairn::cluster
