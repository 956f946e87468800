// The scenario `replication`: a bucket that replicates to a faulty S3 server, on a cluster that goes through the faults
// of cluster_troubles.h and splits the bucket's index. The remote must converge, and a pull must bring the bucket back.
#pragma once

#include "scenarios/scenario.h"

namespace cairn::scenarios {

RunOutcome run_replication_scenario(const RunInput& input);

}  // namespace cairn::scenarios
