// Names the volumes and files that were repaired from a copy that may be outdated.
#pragma once

#include "admin/requests/json_response.h"
#include "cluster/operations.h"
#include "file/client/file_client.h"

namespace cairn::admin {

// Asks the reactors of all nodes that are up, until the system group has recorded their repairs. Returns false if some
// are still pending after a few seconds.
Task<bool> await_pending_repairs(cluster::Operations* cluster, Loop* loop, CancelToken cancel);

// Reports one page of the recorded repairs. With `accepts`, it then deletes the records of exactly those.
JsonTask report_repairs(file::FileClient* files, bool accepts, CancelToken cancel);

}  // namespace cairn::admin
