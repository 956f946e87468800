// What health says about nodes, their devices and their alarms.
#pragma once

#include "cluster/health.h"
#include "cluster/health/outlook.h"

namespace cairn::cluster {

// `health` has its nodes already.
void explain_nodes(const Survey& survey, const Outlook& outlook, Health& health);
// Returns whether the audits of some dropped copies are still in progress.
bool explain_dropped_copies(const Survey& survey, Health& health);
void explain_alarms(const Survey& survey, Health& health);

}  // namespace cairn::cluster
