// Tells an election from a lost quorum, which decides between the cures that health offers.
#pragma once

#include <set>
#include <vector>

#include "cluster/survey.h"

namespace cairn::cluster {

// What will not get better by waiting.
struct Outlook {
  std::set<engine::GroupId> stuck{};  // they have no leader, and are not electing one
  bool needs_recovery = false;        // a node can't be removed the usual way
  bool outage = false;
};

Outlook outlook_of(const Survey& survey, const std::vector<GroupCondition>& groups);

}  // namespace cairn::cluster
