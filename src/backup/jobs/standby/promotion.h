// What users are told of a standby's copy: while it follows its source, and when it is promoted.
#pragma once

#include <set>

#include "backup/jobs/standby/search.h"

namespace cairn::backup {

// Sets the job's only item.
void report_applied_backup(JobRecord& job);

// After a successful update. Errors: condition_failed, if a promotion would give old or rejected data.
Result<void> check_standby(const JobRun& run, const StandbySearch& search);

// Nothing may suspend between this and setting `publishing`, or concurrent promotions could miss each other.
// Errors: condition_failed, unless the last promotion was refused for the same reasons.
Result<void> check_promotion(JobRun& run, const StandbySearch& search, const Result<void>& last_update,
                             const std::set<Id128>& removed_peers);

}  // namespace cairn::backup
