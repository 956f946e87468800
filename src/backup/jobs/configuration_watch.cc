#include "backup/jobs/configuration_watch.h"

#include <algorithm>
#include <utility>
#include "backup/jobs/damage.h"

namespace cairn::backup {

std::string ConfigurationWatch::newest_backup(const remote::Remote& remote) const {
  const CopyRecord wanted{.remote_id = remote.id, .source = {.kind = SourceKind::configuration}};
  const auto found = state_.copies.find(wanted.key());
  return found != state_.copies.end() && found->second.has_backup_at(remote.settings.url) ? found->second.backup : "";
}

Task<Result<void>> ConfigurationWatch::read(Driver& driver, remote::Remote remote, std::string backup) {
  const CancelToken cancel = state_.store.token();
  const Repository::Options options{.cancel = cancel, .on_damage = damage_recorder(state_, remote)};
  CO_TRY(const auto repository, co_await open_remote_repository(state_.context, remote, options));
  CO_TRY(const OpenBackup opened, co_await repository->open_backup(backup));
  CO_TRY(auto prerequisites, co_await driver.pull_prerequisites(opened.tree.get(), cancel));
  saved_[remote.id].prerequisites = std::move(prerequisites);
  saved_[remote.id].backup = std::move(backup);
  co_return Result<void>();
}

Task<Result<void>> ConfigurationWatch::compare(std::vector<remote::Remote> remotes) {
  std::erase_if(remotes, [this](const remote::Remote& remote) { return newest_backup(remote).empty(); });
  if (remotes.empty()) co_return Result<void>();
  CO_TRY(Driver* const driver, state_.driver(SourceKind::configuration));
  CO_TRY(const auto current, co_await driver->pull_prerequisites(nullptr, state_.store.token()));
  std::set<std::string> outdated;
  for (const remote::Remote& remote : remotes) {
    const std::string backup = newest_backup(remote);
    if (current.empty() || backup.empty()) continue;
    // After an error, only what an earlier backup is known to have counts as saved.
    if (saved_[remote.id].backup != backup) (void)co_await read(*driver, remote, backup);
    if (!std::ranges::includes(saved_[remote.id].prerequisites, current)) outdated.insert(backup);
  }
  if (outdated != state_.outdated_configurations) state_.protection_changed = true;
  state_.outdated_configurations = std::move(outdated);
  co_return Result<void>();
}

bool ConfigurationWatch::may_back_up(const std::string& remote) const {
  for (const auto& [id, job] : state_.jobs) {
    // A half-restored configuration must not become the newest.
    const auto* restore = job.as<ClusterRestoreRequest>();
    if (restore != nullptr && !restore->dry_run && (!job.finished() || job.staged)) return false;
    if (!job.finished() && job.request.remote == remote && job.automatic && job.schedule.empty() &&
        job.as<BackupRequest>() != nullptr)
      return false;
  }
  bool paused = false;
  for (const auto& [name, record] : state_.schedules) {
    if (record.schedule.remote != remote) continue;
    if (!record.schedule.paused) return true;
    paused = true;
  }
  return !paused;
}

std::vector<JobRecord> ConfigurationWatch::take_due_jobs(const std::vector<remote::Remote>& remotes) {
  std::vector<JobRecord> jobs;
  for (const remote::Remote& remote : remotes) {
    const std::string backup = newest_backup(remote);
    if (!state_.outdated_configurations.contains(backup) || state_.newer_backups.contains(backup)) continue;
    Saved& saved = saved_[remote.id];
    const bool tried = saved.replacing == backup && state_.loop.now() < saved.next_job;
    if (saved.backup != backup || tried || !may_back_up(remote.settings.name)) continue;
    saved.replacing = backup;
    saved.next_job = state_.loop.now() + state_.tuning.retry_timeout * 5;
    JobRecord& job = jobs.emplace_back();
    job.request = {.remote = remote.settings.name, .what = BackupRequest()};
    job.automatic = true;
    job.snapshot = "changed-" + Id128::random(state_.context.environment.secrets).to_string().substr(0, 8);
  }
  return jobs;
}

}  // namespace cairn::backup
