// The scenario `backups`: every listed backup restores to exactly its snapshot, whatever fails meanwhile.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_backup_scenario(const RunInput& input);

}  // namespace cairn::scenarios
