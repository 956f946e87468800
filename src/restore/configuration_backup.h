// Backup and restore of the configuration: users, keys, policies, bucket settings, targets, exports and shares.
#pragma once

#include <memory>

#include "backup/configuration/cluster_restore.h"
#include "restore/services.h"

namespace cairn::restore {

// The driver has one source and stores no snapshots: snapshot() returns a new identity, snapshots() is empty, and
// capture() reads the current state. Only the ClusterRestorer restores it.
std::unique_ptr<backup::Driver> make_configuration_driver(const backup::Environment& environment, Services services);
std::unique_ptr<backup::ClusterRestorer> make_cluster_restorer(const backup::Environment& environment,
                                                               Services services);

}  // namespace cairn::restore
