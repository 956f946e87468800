// The content of an NFS volume that has a source. Cairn copies the files, which may take many calls.
#pragma once

#include "csi/controller/cluster_api.h"

namespace cairn::csi {

// Errors: busy, if the copy needs another call; not_found or no_space, with which the file system has been removed.
Result<void> copy_from_source(ClusterApi& cluster, const Resource& file_system);

}  // namespace cairn::csi
