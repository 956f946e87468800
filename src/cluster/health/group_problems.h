// What health says about replicated groups, and about the pools' rules.
#pragma once

#include <vector>

#include "cluster/health.h"
#include "cluster/health/outlook.h"

namespace cairn::cluster {

// `health` has its counts already.
void explain_groups(const Survey& survey, const std::vector<GroupCondition>& groups, const Outlook& outlook,
                    Health& health);

}  // namespace cairn::cluster
