// An operator who follows the cures of health and types other commands at random, while nodes and drives come and go.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_operator_scenario(const RunInput& input);

}  // namespace cairn::scenarios
