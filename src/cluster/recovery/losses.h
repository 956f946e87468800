// What data is lost when the operator gives up nodes or devices. Every such command names it first.
#pragma once

#include <map>
#include <set>
#include <utility>
#include <vector>

#include "cluster/recovery/recovery_plan.h"

namespace cairn::cluster {

// The affected groups. Those of a coded pool are all positions of the affected sets.
using Losses = std::map<std::pair<control::PoolId, GroupRecovery::Loss>, std::vector<engine::GroupId>>;

// Of a plan's restarts, and of giving up what is absent on `owners`, which are nodes or devices.
Losses losses_of(const Survey& survey, const RecoveryPlan& plan, const std::set<Id128>& owners);
// Of declaring one node or device lost. Errors: as plan_recovery().
Result<Losses> losses_without(const Survey& survey, const Id128& owner);
// The pools in which corruption that nothing has found yet would become a loss: the plan drops replicas and keeps
// others, or only one intact replica is left without `owners`.
std::set<control::PoolId> unverified_pools(const Survey& survey, const RecoveryPlan& plan,
                                           const std::set<Id128>& owners);
std::set<control::PoolId> pools_losing_fragments(const Losses& losses);

// Whether the pools with redundancy can do without what is absent on this node or device. Errors, which name the pools
// and the command that accepts the loss: condition_failed; busy if repairs or comparisons in flight may change that.
Result<void> check_dispensable(const Survey& survey, const Id128& owner);

}  // namespace cairn::cluster
