// One reactor's part of its node's report.
#pragma once

#include "cluster/report.h"
#include "reactor/task.h"

namespace cairn::node {

class StorageNode;

// On that reactor. It never waits.
Task<Result<void>> add_to_report(StorageNode* node, cluster::NodeReport* report);

}  // namespace cairn::node
