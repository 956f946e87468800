// A step of a pull may take hours at a low rate limit, so it is watched.
#pragma once

#include <string>

#include "object/replication/context.h"
#include "object/replication/marks.h"

namespace cairn::object {

// Runs pull_step() for the job that was read as `stored`. Returns false if it has interrupted the step, because the job
// was cancelled or replaced, or the remote's settings have changed. The caller then reads the job again.
Task<Result<bool>> watched_pull_step(ReplicationContext* context, Id128 bucket, std::string stored,
                                     ReplicationJob* job);

}  // namespace cairn::object
