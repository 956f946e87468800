// What health advises where replicas have diverged. The recovery planner decides it, so that it accepts the commands.
#pragma once

#include <string>

#include "base/health_codes.h"
#include "cluster/survey.h"

namespace cairn::cluster {

inline constexpr const char* kDivergenceAlarm = health_code::kReplicaDiverged;

// The commands that keep the writes of this node's diverged replicas, and that give them up.
std::string divergence_cure(const Survey& survey, const Id128& node);

}  // namespace cairn::cluster
