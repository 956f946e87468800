// Three hypervisors compete for one volume of a single node or a cluster. Rounds of two kinds alternate:
//
// - Anything hangs, restarts or is cut off, and new guests start anywhere. SimHypervisor's checks must hold.
// - One guest runs while the other daemons wait. It must see no error when nodes fail or its daemon restarts.
//
// Then a guest migrates while daemons, QEMUs and nodes fail, and exactly one of its copies must go on. In the last
// round any guest is stopped, copied or resumed, among all other faults.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_writer_scenario(const RunInput& input);

}  // namespace cairn::scenarios
