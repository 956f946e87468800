// The scenario "coded": erasure-coded pools that lose as many disks as they may, at any moment.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_coded_scenario(const RunInput& input);

}  // namespace cairn::scenarios
