// Recovery: all that `cairn cluster recover` changes, as the operator sees it before agreeing.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "cluster/recovery/losses.h"

namespace cairn::cluster {

struct RecoveryOptions {
  std::string keep{};  // a node, as find_node() takes it; see RecoveryRequest
  bool discard_diverged = false;
  // The digest of the recovery that the operator has agreed to. None: change nothing.
  std::optional<std::string> confirmed{};
};

struct Recovery {
  control::ClusterMap map{};  // before it
  RecoveryPlan plan{};
  bool restarts_etcd = false;
  Losses losses{};
  std::set<control::PoolId> unverified{};  // see unverified_pools()

  // Errors: busy (the survey is not conclusive), as plan_recovery().
  static Result<Recovery> prepare(const Survey& survey, const RecoveryOptions& options);

  bool is_needed() const { return restarts_etcd || !plan.groups.empty(); }
  // Equal for two recoveries that give up the same nodes and data.
  std::string digest() const;

  // As a MapChange.
  Result<void> apply(control::ClusterMap& next) const;
  // The map for a new etcd on `self`.
  Result<control::ClusterMap> apply_with_new_etcd(const control::NodeEntry& self) const;
};

}  // namespace cairn::cluster
