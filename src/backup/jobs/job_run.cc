#include "backup/jobs/job_run.h"

#include <fmt/format.h>

#include "backup/jobs/damage.h"
#include "backup/jobs/missing_backups.h"

namespace cairn::backup {

JobRun::JobRun(ManagerState& manager, JobRecord& record, NamedLocks& slots)
    : state(manager),
      job(record),
      counted(record.progress),
      slots_(slots),
      term_end_(manager.store.token(), [](void* self) { static_cast<JobRun*>(self)->cancel(); }, this) {
  if (state.store.ended() || job.cancelling) cancel();
}

void JobRun::cancel() {
  cancel_.cancel();
  wake();
}

Task<Result<NamedLocks::Guard>> JobRun::begin(CancelToken cancel) {
  // Restores and plain snapshots do not wait behind long uploads.
  const char* lane = job.restores() ? "restores" : job.request.remote.empty() ? "snapshots" : "backups";
  CO_TRY(auto slot, co_await slots_.take(lane, cancel));
  job.state = JobState::running;
  ++job.attempts;
  CO_TRY(co_await save());
  co_return slot;
}

Task<Result<std::unique_ptr<Repository>>> JobRun::connect(CancelToken cancel) {
  CO_TRY(remote, co_await find_backup_remote(state.context, job.request.remote, cancel));
  auto repository = co_await open_remote_repository(state.context, remote,
                                                    {.as_of_unix_ns = job.request.as_of_unix_ns,
                                                     .cancel = cancel,
                                                     .progress = &job.progress,
                                                     .on_damage = damage_recorder(state, remote)});
  has_connected = has_connected || repository.has_value();
  unreachable = !has_connected;
  const bool refused = prevents_restore(repository.code());
  if (refused && job.request.as_of_unix_ns == 0)
    (void)co_await find_missing_backups(state, remote, /*packs=*/false, cancel);
  co_return repository;
}

Task<Result<void>> JobRun::check_remote_url(std::string url) {
  CO_TRY(const auto current, co_await find_backup_remote(state.context, job.request.remote, token()));
  if (is_same_remote_url(url, current.settings.url)) co_return Result<void>();
  job.items.clear();
  job.configuration_backup.clear();
  co_return Error(Errc::unavailable,
                  fmt::format("the URL of remote {} has changed, so the job must run again", job.request.remote));
}

kv::Mutation JobRun::mutation() const {
  JobRecord stored = job;
  stored.items = bounded_job_items(job.items);
  return FencedStore::put(stored);
}

std::vector<JobItem> bounded_job_items(const std::vector<JobItem>& items) {
  size_t room_bytes = 64 * kKiB;
  std::vector<bool> kept(items.size());
  for (const bool failures : {true, false}) {
    for (size_t i = 0; i < items.size(); ++i) {
      const JobItem& item = items[i];
      const size_t bytes = 64 + item.name.size() + item.backup.size() + item.message.size();
      if ((item.state == "failed") != failures || bytes > room_bytes) continue;
      room_bytes -= bytes;
      kept[i] = true;
    }
  }
  std::vector<JobItem> bounded;
  for (size_t i = 0; i < items.size(); ++i) {
    if (kept[i]) bounded.push_back(items[i]);
  }
  if (const size_t omitted = items.size() - bounded.size(); omitted > 0) {
    bounded.push_back(
        {.kind = "report", .state = "skipped", .message = fmt::format("{} more items are not shown", omitted)});
  }
  return bounded;
}

}  // namespace cairn::backup
