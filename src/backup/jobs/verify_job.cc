// Reads a backup back, and records whether it is damaged.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/files/file_backup.h"
#include "backup/files/format.h"
#include "backup/jobs/damage.h"
#include "backup/jobs/job_run.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/missing_backups.h"
#include "backup/volumes/volume_backup.h"
#include "backup/volumes/volume_format.h"
#include "control/cluster_map.h"

namespace cairn::backup {
namespace {

constexpr uint64_t kReadBackSeconds = uint64_t{7} * 86400;

Task<std::string> describe_damaged_keys(OpenBackup& backup, KeyRange keys) {
  if (!keys.end.empty() && keys.begin == keys.end) co_return "only the list of its packs, which pruning needs";
  if (backup.info.source.kind == SourceKind::volume) co_return describe_volume_keys(backup.info, keys);
  if (backup.info.source.kind == SourceKind::file_system) co_return co_await describe_file_keys(&backup, keys);
  co_return "the configuration";
}

Task<Result<void>> report_backup_damage(JobRun& run, Repository& repository, std::string id) {
  auto opened = co_await repository.open_backup(id);
  if (!opened) {
    // A restore of everything fails even if this backup was suspect already, and has been replaced.
    CopyRecord* copy = find_affected_copy(run.state, run.remote, id);
    if (is_damaged_object(opened.code()) && copy != nullptr) record_hidden_backups(run.state, *copy, opened.error());
    // The listing tells a missing manifest from a wrong id, and records it.
    if (opened.code() == Errc::not_found && copy != nullptr && run.job.request.as_of_unix_ns == 0)
      (void)co_await list_live_backups(run.state, repository, run.remote, copy->chain);
    co_return std::move(opened).error();
  }
  OpenBackup& backup = *opened;
  const Source& source = backup.info.source;
  run.job.progress.phase = "verifying " + source_title(source);
  if (source.kind == SourceKind::volume) CO_TRY(VolumeAttributes::of(backup.info));
  if (source.kind == SourceKind::file_system) CO_TRY(files::decode_value<files::SavedSettings>(backup.info.attributes));
  CO_TRY(const Verification found, co_await repository.verify(id));
  if (found.damaged == 0) co_return Result<void>();
  std::string first;
  for (const Damage& damage : found.damage) {
    const std::string affected = co_await describe_damaged_keys(backup, damage.keys);
    const std::string message = fmt::format("{}; this affects {}", damage.cause, affected);
    if (first.empty()) first = message;
    run.job.items.push_back(
        {.kind = job_item_kind(source.kind), .name = source.name, .backup = id, .state = "failed", .message = message});
  }
  if (backup.info.cluster == run.state.context.client.map().cluster)
    record_preferred_damage(run.state, run.remote, backup.info, Error(Errc::corrupt, first));
  co_return Error(Errc::corrupt, fmt::format("backup {} of {} is damaged: {}", id, source_title(source), first));
}

}  // namespace

Task<Result<void>> verify_for_job(JobRun& run, Repository& repository, std::string backup) {
  const size_t reported = run.job.items.size();
  const CopyRecord* copy = run.state.find_copy(run.remote.id, backup);
  const CopyRecord before = copy != nullptr ? *copy : CopyRecord();
  auto result = co_await report_backup_damage(run, repository, backup);
  // Damage that another reader has found meanwhile may be in data that this one had passed.
  if (result && copy != nullptr && copy->damaged && (!before.damaged || before.last_error != copy->last_error))
    co_return result;
  if (result.code() == Errc::corrupt && run.job.items.size() == reported) {
    run.job.items.push_back({.kind = "backup",
                             .name = backup,
                             .backup = backup,
                             .state = "failed",
                             .message = job_error_text(result.error())});
  }
  const std::string known_error = copy != nullptr ? copy->last_error : "";
  CO_TRY(co_await record_backup_check(run, backup, std::move(result)));
  if (copy == nullptr || !copy->damaged || copy->last_error != known_error || run.job.request.as_of_unix_ns != 0)
    co_return Result<void>();
  co_return co_await clear_damage(run.state, repository, run.remote, std::vector<std::string>(1, backup),
                                  IntactBecause::verified);
}

Task<Result<void>> read_back_share(JobRun& run, Repository& repository, CopyRecord copy, uint64_t interval_seconds) {
  ManagerState& state = run.state;
  run.job.progress.phase = "reading back " + source_title(copy.source);
  CO_TRY(const auto stored, co_await state.store.get(copy.read_back_key()));
  const std::string first_key = stored.value_or("");
  const uint64_t shares = std::max<uint64_t>(kReadBackSeconds / interval_seconds, 1);
  const auto found = co_await repository.verify_share(copy.backup, first_key, shares);
  if (!found)
    co_return Error(found.error()).with_context("cannot read the backup back (if that persists, back up with --full)");
  if (found->damaged > 0) {
    const Error cause(Errc::corrupt, fmt::format("backup {} is damaged: {}; the next run uploads all data again",
                                                 copy.backup, found->damage.front().cause));
    co_return co_await record_backup_check(run, copy.backup, cause);
  }
  if (found->next_key != first_key) {
    std::vector<kv::Mutation> batch{kv::Mutation{copy.read_back_key(), found->next_key}};
    CO_TRY(co_await state.store.write(std::move(batch)));
  }
  const ScheduleRecord* schedule = state.find_schedule(run.job.schedule);
  // A round of shares takes a week, so it must not postpone a verification that the schedule asks for.
  const bool counts = first_key.empty() || (schedule != nullptr && schedule->schedule.verify_interval_seconds == 0);
  if (!found->next_key.empty() || !counts) co_return Result<void>();
  CopyRecord& current = state.copies.at(copy.key());
  current.verified_unix_ns = state.now_unix_ns();
  co_return co_await state.store.save(current);
}

Task<Result<void>> record_backup_check(JobRun& run, std::string backup, Result<void> result) {
  CopyRecord* copy = find_affected_copy(run.state, run.remote, backup);
  if (copy == nullptr) co_return result;
  // Another remote may be a mirror, or have fewer rights.
  if (copy->remote_id != run.remote.id && !is_lost_object(result.code())) co_return result;
  // A backup that was intact or absent in the past may be neither now.
  if (run.job.request.as_of_unix_ns != 0 && result.code() != Errc::corrupt) co_return result;
  const bool is_newest = copy->backup == backup;
  if (result.code() == Errc::corrupt || (is_newest && prevents_restore(result.code()))) {
    record_damage(run.state, run.remote, backup, result.error());
  } else if (result && is_newest) {
    record_verified_backup(*copy, run.remote.settings.url, run.state.now_unix_ns());
  }
  run.state.protection_changed = true;
  CO_TRY(co_await run.state.store.save(*copy));
  co_return result;
}

Task<Result<void>> run_job(JobRun& run, VerifyRequest request) {
  CO_TRY(const auto slot, co_await run.begin());
  CO_TRY(const auto repository, co_await run.connect(run.token()));
  run.job.items.clear();
  auto verified = co_await verify_for_job(run, *repository, request.backup);
  if (verified && run.job.request.as_of_unix_ns == 0) {
    const auto chains = co_await repository->list_chains();
    if (prevents_restore(chains.code()))
      (void)co_await find_missing_backups(run.state, run.remote, /*packs=*/false, run.token());
  }
  CO_TRY(co_await run.check_remote_url(run.remote.settings.url));
  co_return verified;
}

}  // namespace cairn::backup
