// Reads the cluster's configuration.
#pragma once

#include <set>
#include <string>

#include "restore/archive.h"
#include "restore/records.h"
#include "restore/services.h"

namespace cairn::restore {

// The previous backup is read only for what is unavailable or lost.
Task<Result<Archive>> capture_archive(Services services, backup::TreeReader& previous, int64_t previous_unix_ns);

// See Driver::pull_prerequisites(). Of the cluster's buckets, only the available ones count.
// `moving` collects the buckets whose replicas a backup shows as incomplete. Only their progress is read, which is
// slow.
Task<Result<std::set<std::string>>> list_pull_prerequisites(Services services, backup::TreeReader* saved,
                                                            std::set<Id128>& moving);

// Empty: it is not replicated, or its settings are unknown.
std::string replication_remote(const SavedBucket& bucket);

}  // namespace cairn::restore
