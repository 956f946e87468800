// The checks at the end of the scenario `backups`.
#pragma once

#include "scenarios/backups/backup_workload.h"

namespace cairn::scenarios {

// Once nothing is broken and the schedule is removed: all jobs end, a new backup succeeds, restored copies equal their
// snapshots, and no staged copy is left. Some seeds then damage a pack, or remove all backups.
Result<void> check_backups_at_rest(BackupWorld& world, BackupWorkload& workload);

}  // namespace cairn::scenarios
