// Decides which backups expire. Nothing else removes a backup unless a user names it or its chain.
//
// Invariants (docs/design/backups.md):
// - Only a live backup that is complete with its group, and not suspected of damage, displaces an older one.
// - A backup that is kept keeps the configuration of its run.
// - If something that the decision needs is unreadable or outdated, nothing expires.
#pragma once

#include <string>
#include <vector>

#include "backup/jobs/job_run.h"

namespace cairn::backup {

// On the snapshot of a configuration that neither a user nor a schedule has asked for.
inline constexpr const char* kAutomaticConfigurationLabel = "cairn/automatic";

// While a restore of everything runs, or since the job's schedule has changed.
bool is_retention_on_hold(const JobRun& run);

// Of the job's schedule in the copy's chain, whose lock the caller has. Adds the others to `run.retention`.
// With `until_last_success`, backups after the schedule's last success neither count nor expire.
Task<Result<std::vector<std::string>>> find_expired_backups(JobRun& run, Repository& repository, const CopyRecord& copy,
                                                            bool until_last_success);

}  // namespace cairn::backup
