// Remotes and schedules.
#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "backup/backup_manager.h"
#include "base/siphash.h"
#include "remote/registry.h"
#include "restore/backup_settings.h"
#include "restore/records.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

// Its second half is a hash, which shows that a restore has chosen the URL, and not an administrator.
Id128 id_of_restored(Id128 random, std::string_view url) {
  constexpr size_t kHalf = sizeof(Id128) / 2;
  std::fill_n(random.bytes.begin() + kHalf, kHalf, 0);
  std::copy_n(siphash(random, url).begin(), kHalf, random.bytes.begin() + kHalf);
  return random;
}

Task<Result<Outcome>> restore_remote(RestoreRun& run, const std::string& name, const std::string& record) {
  CO_TRY(SavedRemote saved, decode_saved<SavedRemote>(record));
  saved.settings.name = name;
  remote::Registry registry(run.services.client);
  const auto current = co_await registry.get(name, run.services.call());
  if (current && current->settings.url == saved.settings.url) {
    if (saved.sealing_key.empty() || current->sealing_key == saved.sealing_key) co_return Outcome();
    co_return Outcome::skip("it already exists, but does not have the saved backup key");
  }
  if (current && current->id == id_of_restored(current->id, current->settings.url) &&
      !run.job.request.configuration_only) {
    co_return Error(
        Errc::condition_failed,
        fmt::format(
            "an earlier restore gave it the URL {}, but it had {} at this backup, so pulls from it may be outdated; "
            "restore into an empty cluster, or check the buckets and cancel the job",
            current->settings.url, saved.settings.url));
  }
  if (current) co_return Outcome::skip(fmt::format("it already exists, and is used instead of {}", saved.settings.url));
  if (current.code() != Errc::not_found) co_return current.error();
  const remote::Remote remote{id_of_restored(Id128::random(run.services.rng), saved.settings.url), saved.settings,
                              saved.sealing_key, saved.created_unix_s};
  if (!run.is_dry()) CO_TRY(co_await registry.create(remote, run.services.call()));
  co_return Outcome();
}

Task<Result<Outcome>> restore_schedule(RestoreRun& run, const std::string& name, const std::string& record) {
  backup::BackupManager* const manager = run.services.backups;
  if (manager == nullptr) co_return Error(Errc::unsupported, "this node runs no schedules");
  CO_TRY(SavedSchedule saved, decode_saved<SavedSchedule>(record));
  CO_TRY(const auto all, co_await manager->schedules(run.services.call()));
  saved.schedule.name = name;
  for (const SavedSchedule::Label& label : saved.labels) saved.schedule.selection.labels[label.name] = label.value;
  const bool was_paused = std::exchange(saved.schedule.paused, true);
  const auto current = std::ranges::find_if(all, [&](const auto& status) { return status.schedule.name == name; });
  if (current != all.end() && current->schedule != saved.schedule) co_return Outcome::exists();
  if (current == all.end() && !run.is_dry())
    CO_TRY(co_await manager->create_schedule(saved.schedule, run.services.call()));
  co_return Outcome{was_paused ? "paused, as it was" : fmt::format("paused until 'cairn schedule resume {}'", name)};
}

}  // namespace

Task<Result<void>> restore_remotes(RestoreRun& run) {
  return run.restore_each(Section::remote, "remote", &restore_remote);
}

Task<Result<void>> restore_schedules(RestoreRun& run) {
  return run.restore_each(Section::schedule, "schedule", &restore_schedule);
}

}  // namespace cairn::restore
