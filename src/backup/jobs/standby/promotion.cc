#include "backup/jobs/standby/promotion.h"

#include <fmt/format.h>

#include <string>
#include <utility>

#include "backup/jobs/backup_loss.h"

namespace cairn::backup {
namespace {

// Longer than one interrupted run of a daily schedule leaves a group incomplete.
constexpr Duration kMaxStandbyGroupWait = seconds(int64_t{36} * 3600);
// Beyond any difference between two clusters' clocks.
constexpr Duration kMaxStandbyClockLead = seconds(3600);
constexpr const char* kLossSinceEarlierBackup =
    "its source's pool has lost data, which earlier backups may still have; see cairn backup list";

// These return an empty text if there is nothing to report.

std::string describe_source_loss(const JobRecord& job) {
  if (job.applied_instant.uploaded_after_loss) return kUploadedAfterLossWarning;
  return job.applied_instant.last_loss != 0 ? kLossSinceEarlierBackup : "";
}

std::string describe_incomplete_group(const JobRecord& job) {
  const std::string& backup = job.findings.incomplete;
  if (backup.empty()) return "";
  if (backup == job.applied) return "not all volumes of its group have a backup of the same instant as " + backup;
  return fmt::format("backup {} is newer, but its group is incomplete", backup);
}

std::string describe_future_date(const JobRecord& job, int64_t now_unix_ns) {
  if (!job.findings.applied_hides_later &&
      job.applied_instant.snapshot_unix_ns <= now_unix_ns + kMaxStandbyClockLead.ns)
    return "";
  return fmt::format(
      "backup {} was dated in the future, so this copy ignores later ones; check both clocks, "
      "remove that backup, and start a new standby",
      job.applied);
}

std::string describe_removed_backup(const JobRecord& job) {
  if (!job.findings.applied_is_gone) return "";
  return fmt::format(
      "this copy has backup {}, which is gone from the remote; if it was removed for bad data, "
      "restore an earlier one instead",
      job.applied);
}

void set_restore_item(JobRecord& job, std::string message) {
  job.items = {{.kind = job_item_kind(job.source.kind),
                .name = job.as<RestoreRequest>()->target.name,
                .backup = job.applied,
                .state = "done",
                .message = std::move(message)}};
}

}  // namespace

void report_applied_backup(JobRecord& job) { set_restore_item(job, describe_source_loss(job)); }

Result<void> check_standby(const JobRun& run, const StandbySearch& search) {
  const JobRecord& job = run.job;
  const int64_t now_unix_ns = run.state.now_unix_ns();
  for (const std::string& warning : {job.findings.successor, describe_future_date(job, now_unix_ns),
                                     describe_removed_backup(job), search.watch().describe_overdue(now_unix_ns)}) {
    if (!warning.empty()) return Error(Errc::condition_failed, warning);
  }
  const int64_t since_ns = search.group_incomplete_since_unix_ns();
  if (since_ns == 0 || job.findings.incomplete == job.applied || now_unix_ns - since_ns <= kMaxStandbyGroupWait.ns)
    return {};
  return Error(Errc::condition_failed, describe_incomplete_group(job) + "; back up the whole group to this remote");
}

Result<void> check_promotion(JobRun& run, const StandbySearch& search, const Result<void>& last_update,
                             const std::set<Id128>& removed_peers) {
  JobRecord& job = run.job;
  const int64_t now_unix_ns = run.state.now_unix_ns();
  std::string notes;
  const auto add = [&notes](const std::string& note) {
    if (!note.empty()) notes += (notes.empty() ? "" : "; ") + note;
  };
  add(describe_group_mismatch(run.state, job, last_update ? search.applied_group() : CompleteGroup(), removed_peers));
  add(describe_incomplete_group(job));
  add(describe_future_date(job, now_unix_ns));
  add(describe_removed_backup(job));
  if (job.wanted_backup() != job.applied)
    add(fmt::format("backup {} is newer, but could not be applied", job.wanted_backup()));
  const std::string refusal = notes;

  add(job.findings.successor);
  add(search.watch().describe_overdue(now_unix_ns));
  add(describe_source_loss(job));
  if (!last_update) {
    add("the last update failed, so a newer backup may exist: " + job_error_text(last_update.error()));
  } else if (!search.skipped_manifest().empty()) {
    add("a newer backup may exist: " + search.skipped_manifest());
  }
  set_restore_item(job, describe_promoted_instants(run.state, job) + (notes.empty() ? "" : "; ") + notes);
  if (refusal.empty() || std::exchange(job.refusal, refusal) == refusal) return {};
  job.items.front().state = "failed";
  return Error(Errc::condition_failed, refusal +
                                           "; restore backups of one instant by their ids (see cairn backup list), "
                                           "or promote again to accept this");
}

}  // namespace cairn::backup
