// The steps of the two jobs that go through a whole bucket. Each does a page and advances `job`, or fails and leaves it
// as it is. A step may be repeated, also by two nodes at once.
#pragma once

#include "object/replication/context.h"
#include "object/replication/marks.h"

namespace cairn::object {

// Marks the existing versions that the rules ask for.
Task<Result<void>> scan_step(ReplicationContext* context, Id128 bucket, ReplicationJob* job);
// Copies the remote's versions that the bucket lacks.
Task<Result<void>> pull_step(ReplicationContext* context, CallContext call, ReplicationJob* job);

}  // namespace cairn::object
