// All services, pools and splits at once, under clean and partial faults.
//
// First one part fails for longer than a client may have to wait: requests through the other nodes must succeed
// meanwhile, and health must name the fault. Then several fail together, and only safety is required.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_combined_scenario(const RunInput& input);

}  // namespace cairn::scenarios
