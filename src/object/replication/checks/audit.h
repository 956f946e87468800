// The periodic check that a remote still has the current versions that were sent to it. Noncurrent ones may expire
// there.
#pragma once

#include <string>

#include "object/replication/context.h"

namespace cairn::object {

// Checks the bucket's next keys, and starts over after the last. It stores its position, a loss and its errors, so any
// node can continue and report them.
Task<Result<void>> audit_replicas(ReplicationContext* context, std::string name);

}  // namespace cairn::object
