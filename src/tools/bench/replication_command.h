// cairn-bench replication: one workload by queue depth, on several clusters in turn.
#pragma once

#include "tools/bench/replication_plan.h"

namespace cairn::bench {

// Returns the exit code.
int run_replication(const ReplicationOptions& options);

}  // namespace cairn::bench
