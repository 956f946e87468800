// Volumes and file systems, one at a time, through their drivers.
#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "backup/schedules/calendar.h"
#include "base/hex.h"
#include "base/sha256.h"
#include "block/edit_steps.h"
#include "client/losses.h"
#include "control/pool_names.h"
#include "file/catalog.h"
#include "restore/backup_settings.h"
#include "restore/records.h"
#include "restore/restore_run.h"

namespace cairn::restore {
namespace {

using backup::SourceKind;

constexpr const char* kRestoredByLabel = "cairn/restored-by";
constexpr const char* kRestoredFromLabel = "cairn/restored-from";
// The last loss of a file system's pool before it was restored, if any.
constexpr const char* kAfterLossLabel = "cairn/restored-after-loss";
// Bounds the checkpoint.
constexpr size_t kMaxStagedCopies = 8;
// After that many in a row, the remote or the cluster is down, and each further source would wait for its own timeout.
constexpr size_t kMaxTransientFailures = 3;

std::string half_id_of(std::string_view bytes) { return to_hex(sha256(bytes)).substr(0, 16); }
std::string source_tag(const SourceKey& key) { return half_id_of(file::encode(key.first, key.second)); }

// Drivers label their copy with this id. Its second half lets any later job recognize a copy of the source.
Id128 job_for_source(Id128 job, const SourceKey& key) {
  return *Id128::parse(half_id_of(file::encode(job, key.first, key.second)) + source_tag(key));
}

const char* item_kind(SourceKind kind) { return kind == SourceKind::volume ? "volume" : "file_system"; }

Result<backup::Driver*> driver_for(const RestoreRun& run, SourceKind kind) {
  if (run.job.drivers.contains(kind)) return run.job.drivers.at(kind);
  return Error(Errc::unsupported, "this node can't restore this kind of source");
}

backup::Work work_for(const RestoreRun& run, Id128 job) { return {job, run.job.work.progress, run.job.work.cancel}; }

Task<Result<void>> forget_copy(RestoreRun& run, Id128 job) {
  std::erase_if(run.checkpoint.staged, [&](const StagedCopy& copy) { return copy.job == job; });
  return run.store_checkpoint();
}

Task<Result<void>> discard_copy(RestoreRun& run, StagedCopy copy) {
  CO_TRY(auto* const driver, driver_for(run, copy.kind));
  CO_TRY(co_await run.store_checkpoint());  // A deposed leader must not discard its successor's work.
  CO_TRY(co_await driver->discard({.name = copy.name, .attach = false}, work_for(run, copy.job)));
  co_return co_await forget_copy(run, copy.job);
}

bool copy_may_have_lost(const Services& services, const block::VolumeRecord& volume) {
  return services.volumes.may_have_lost(volume);
}

bool copy_may_have_lost(const Services& services, const file::FileSystem& copy) {
  const control::GroupEntry* group = services.client.map().find_group(services.client.group_of_key(copy.id));
  const auto label = copy.labels.find(kAfterLossLabel);
  const uint64_t before = label == copy.labels.end() ? 0 : client::loss_in_mark(label->second);
  return group != nullptr && client::last_loss(services.client, group->pool) > before;
}

Error lost_copy_error() {
  return {Errc::condition_failed,
          "its pool has lost data since it was restored (see 'cairn check lost'); save what was written to it since, "
          "remove it, and restore again"};
}

void report_vanished_backup(RestoreRun& run, const std::string& name, Id128 source, const ChosenBackup& chosen) {
  const Records& copies = run.archive[Section::offsite_copy];
  const auto copy = copies.find(run.archive_chain + "/" + source.to_string());
  if (copy == copies.end()) return;
  const int64_t expected_ns = decode_saved<int64_t>(copy->second).value_or(0);
  const int64_t before_ns = run.job.request.before_unix_ns;
  if (chosen.id.empty() || expected_ns <= chosen.newest_unix_ns || (before_ns != 0 && expected_ns > before_ns)) return;
  const std::string message = fmt::format(
      "the remote no longer has its backup of {}, so it gets the older data of {}; another remote may have the newer "
      "one",
      date_text(expected_ns), date_text(chosen.snapshot_unix_ns));
  // Retention thins out the past, but never removes the newest backup.
  run.report.add({"backup", name}, before_ns != 0 ? Result<Outcome>(Outcome::skip(message))
                                                  : Result<Outcome>(Error(Errc::not_found, message)));
}

// Returns a name for a new source whose own name the configuration gives to an older one.
std::string report_namesake(RestoreRun& run, Id128 source, const ChosenBackup& newer) {
  std::string name = "newer-" + source.to_string();
  run.report.add({"name", newer.source_name, newer.id},
                 Error(Errc::condition_failed,
                       fmt::format("this name gets older data: a new source took it after the configuration was saved, "
                                   "and is restored as '{}'; choose one, then cancel the job, which keeps both",
                                   name)));
  return name;
}

void report_group_error(RestoreRun& run, const std::string& name, const ChosenBackup& chosen) {
  if (chosen.group_error.empty()) return;
  run.report.add({"group", name},
                 Error(Errc::condition_failed,
                       fmt::format("the volume gets the data of {}; {}; restore other backups by their ids if you need "
                                   "them, then cancel the job, which keeps what is restored",
                                   date_text(chosen.snapshot_unix_ns), chosen.group_error)));
}

struct RestoredVolume {
  backup::Source source{};
  std::string held{};  // the backup that it has or gets, if any
  std::string chosen{};
  int64_t instant_unix_ns = 0;  // 0: unknown
};

Task<Result<void>> read_instant_and_labels(RestoreRun& run, RestoredVolume& volume) {
  if (volume.instant_unix_ns != 0) co_return Result<void>();
  for (const std::string* id : std::vector{&volume.held, &volume.chosen}) {
    if (id->empty()) continue;
    const auto opened = co_await run.job.repository->open_backup(*id);
    if (is_transient(opened.code())) co_return opened.error();
    if (!opened) continue;
    volume.source.labels = opened->info.source.labels;
    if (*id == volume.held) volume.instant_unix_ns = opened->info.snapshot.created_unix_ns;
    break;
  }
  co_return Result<void>();
}

// Compares what the volumes of each group schedule really hold, whichever job has made or restored their backups.
Task<Result<void>> report_split_schedules(RestoreRun& run, std::vector<RestoredVolume> volumes) {
  bool has_read = false;
  for (const auto& [name, record] : run.archive[Section::schedule]) {
    auto saved = decode_saved<SavedSchedule>(record);  // restore_schedules() reports a failure
    if (!saved || !saved->schedule.group) continue;
    backup::Selection& selection = saved->schedule.selection;
    for (const SavedSchedule::Label& label : saved->labels) selection.labels[label.name] = label.value;
    if (!std::exchange(has_read, true)) {
      for (RestoredVolume& volume : volumes) CO_TRY(co_await read_instant_and_labels(run, volume));
    }
    std::map<int64_t, std::string> instants;  // each with one of its volumes
    std::set<std::string> unknown(selection.volumes.begin(), selection.volumes.end());
    bool restored = false;
    for (const RestoredVolume& volume : volumes) {
      if (!backup::selects_source(selection, volume.source)) continue;
      restored = restored || !volume.held.empty();
      if (volume.instant_unix_ns == 0) {
        unknown.insert(volume.source.name);
      } else {
        unknown.erase(volume.source.name);
        instants.try_emplace(volume.instant_unix_ns, volume.source.name);
      }
    }
    co_await run.services.clock.yield();
    if (restored && !unknown.empty())
      run.report.add(
          {"group", "schedule " + name},
          Outcome::skip(fmt::format(
              "{} of its volumes, such as '{}', are missing or of an unknown instant; check the application's data",
              unknown.size(), *unknown.begin())));
    if (instants.size() < 2) continue;
    run.report.add(
        {"group", "schedule " + name},
        Outcome::skip(fmt::format("its volumes get different instants, from {} for '{}' to {} for '{}'; for one "
                                  "instant, restore the backups of one of its runs by their ids",
                                  date_text(instants.begin()->first), instants.begin()->second,
                                  date_text(instants.rbegin()->first), instants.rbegin()->second)));
  }
  co_return Result<void>();
}

// A driver's part of the checkpoint.
class DriverCell final : public backup::StateCell {
 public:
  DriverCell(RestoreRun& run, StagedCopy& copy) : run_(run), copy_(copy) {}

  Task<Result<std::string>> load() override { co_return copy_.driver_state; }
  Task<Result<void>> store(std::string value) override {
    copy_.driver_state = std::move(value);
    return run_.store_checkpoint();
  }

 private:
  RestoreRun& run_;
  StagedCopy& copy_;
};

class SourceRestore {
 public:
  SourceRestore(RestoreRun& run, SourceKind kind, std::string name, const SavedSource& saved)
      : run_(run),
        key_(kind, saved.id),
        job_(job_for_source(run.job.work.job, key_)),
        target_{.name = std::move(name), .pool = run.mapped_pool(saved.pool), .attach = false},
        saved_pool_(saved.pool) {}

  // `chosen` has no id if there is no backup, and `opened` no tree if it is yet to be opened.
  Task<Result<Outcome>> run(const ChosenBackup& chosen, backup::OpenBackup opened, bool postpones) {
    opened_ = std::move(opened);
    Result<Outcome> outcome = co_await restore(chosen, postpones);
    if (!is_copy_ || chosen.id.empty()) co_return outcome;
    if (lost_) {
      run_.local_ids.erase(key_);  // It is neither attached nor exported.
      co_return lost_copy_error();
    }
    if (outcome) run_.copies[key_] = item(chosen);
    co_return outcome;
  }

  // After run(). If the name is taken, the item has the backup that its data came from, or none.
  backup::JobItem item(const ChosenBackup& chosen) const {
    return {item_kind(key_.first), target_.name, held_backup_.value_or(chosen.id)};
  }

  // After run().
  RestoredVolume volume(const ChosenBackup& chosen, bool succeeded) const {
    RestoredVolume volume{
        {.kind = key_.first, .name = target_.name}, held_backup_.value_or(succeeded ? chosen.id : ""), chosen.id};
    // Its manifest may have been removed since.
    if (opened_.tree && volume.held == chosen.id) {
      volume.source.labels = opened_.info.source.labels;
      volume.instant_unix_ns = opened_.info.snapshot.created_unix_ns;
    }
    return volume;
  }

  Task<Result<void>> recheck() {
    CO_TRY(co_await find_local());
    if (!is_copy_) co_return Error(Errc::not_found, "it was lost or removed after it was restored");
    if (lost_) co_return lost_copy_error();
    co_return Result<void>();
  }

 private:
  Task<Result<Outcome>> restore(const ChosenBackup& chosen, bool postpones) {
    const Outcome done{.message = fmt::format("as of {}{}{}", date_text(chosen.snapshot_unix_ns),
                                              chosen.warning.empty() ? "" : "; ", chosen.warning),
                       .routine = chosen.warning.empty() && !chosen.id.empty()};
    CO_TRY(const auto restored_by, co_await find_local());
    if (restored_by) co_return check_existing(*restored_by, chosen, done);
    if (run_.job.request.configuration_only) co_return Outcome::skip("only the configuration is restored");
    if (chosen.id.empty()) co_return without_backup();
    if (postpones) co_return Error(Errc::unavailable, "not tried, because the previous ones have failed");
    if (run_.is_dry()) {
      run_.local_ids[key_] = {};
      run_.planned_bytes[planned_pool()] += chosen.data_bytes;
      co_return done;
    }
    const StagedCopy wanted{key_.first, job_, target_.name, chosen.id};
    if (const Result<void> copied = co_await copy(wanted); !copied) {
      const bool resumes = is_transient(copied.code()) && run_.checkpoint.staged.size() <= kMaxStagedCopies;
      // The other sources may need the space. If this fails, the copy stays in the checkpoint.
      if (!resumes) (void)co_await discard_copy(run_, wanted);
      co_return copied.error();
    }
    CO_TRY(co_await forget_copy(run_, job_));
    // A driver does nothing if an earlier attempt has published a copy, whatever its name and content.
    CO_TRY(const auto published_by, co_await find_local());
    if (published_by) co_return check_existing(*published_by, chosen, done);
    co_return Error(Errc::condition_failed,
                    "this job's copy was renamed or removed; cancel the job, and restore again");
  }

  // See RestoreTarget::pool.
  std::string planned_pool() const {
    if (!target_.pool.empty()) return target_.pool;
    const bool keeps = !saved_pool_.empty() && control::replicated_pool_named(run_.services.client.map(), saved_pool_);
    return keeps ? saved_pool_ : std::string(control::kDefaultPoolName);
  }

  // The name is taken. Nothing is overwritten, so other data than the request asks for is a failure.
  Result<Outcome> check_existing(const std::string& restored_by, const ChosenBackup& chosen, const Outcome& done) {
    if (run_.job.request.configuration_only) return Outcome::exists();
    const std::string held = held_backup_.value_or("");
    std::string content =
        is_original_ ? "it is the original, with its current data" : "its name is taken by other data";
    if (!held.empty()) content = fmt::format("it holds backup {} from an earlier restore, and any writes since", held);
    if (chosen.id.empty()) {
      if (!held.empty() && run_.has_date_limit())
        return Error(Errc::condition_failed,
                     content + "; this remote has no backup of it for that date, so check it, then cancel the job");
      if (!is_original_) TRY(without_backup());
      return Outcome::skip(content + "; it has no backup on this remote");
    }
    if (held == chosen.id && restored_by == job_.to_string()) return done;
    // A date also asks to undo later writes.
    if (!run_.has_date_limit()) {
      if (is_original_) return Outcome::skip(content);
      if (held == chosen.id) return Outcome::skip(content + "; " + done.message);
    }
    return Error(
        Errc::condition_failed,
        fmt::format(
            "{}; to get backup {} of {}, save what you need, remove it, and restore again; to keep it, cancel the job",
            content, chosen.id, date_text(chosen.snapshot_unix_ns)));
  }

  Result<Outcome> without_backup() {
    if (!run_.archive[Section::offsite_copy].contains(run_.archive_chain + "/" + key_.second.to_string()))
      return Outcome::skip("it has no backup on this remote");
    return Error(Errc::not_found,
                 "the remote no longer has the backup that it had when the configuration was saved; see 'cairn backup "
                 "list', or use another remote");
  }

  // Adds to `local_ids`. Returns the job that has restored what has the name, or "". None: the name is free.
  Task<Result<std::optional<std::string>>> find_local() {
    const Services& services = run_.services;
    if (key_.first == SourceKind::volume) {
      CO_TRY(services.volumes.known());
      co_return recognize(block::find_volume(services.volumes.catalog(), target_.name));
    }
    if (services.files == nullptr) co_return Error(Errc::unsupported, "this node serves no file systems");
    co_return recognize(co_await file::Catalog(*services.files).find(target_.name, services.call()));
  }

  template <typename Local>
  Result<std::optional<std::string>> recognize(Result<Local> found) {
    if (found.code() == Errc::not_found) return std::optional<std::string>();
    if (!found) return found.error();
    const std::string& job = found->labels[kRestoredByLabel];
    // Restoring the data by hand and then only the configuration says that they belong together.
    const bool by_hand = !job.empty() && run_.job.request.configuration_only;
    is_copy_ = job.ends_with(source_tag(key_));
    lost_ = is_copy_ && copy_may_have_lost(run_.services, *found);
    is_original_ = found->id == key_.second;
    held_backup_ = is_original_ ? "" : found->labels[kRestoredFromLabel];
    if (is_original_ || is_copy_ || by_hand) run_.local_ids[key_] = found->id;
    return std::optional(job);
  }

  Task<Result<void>> copy(const StagedCopy& wanted) {
    CO_TRY(auto* const driver, driver_for(run_, wanted.kind));
    if (!opened_.tree) {
      CO_TRY(opened_, co_await run_.job.repository->open_backup(wanted.backup));
    }
    std::vector<StagedCopy>& all = run_.checkpoint.staged;
    const auto known = std::ranges::find(all, job_, &StagedCopy::job);
    StagedCopy& staged = known == all.end() ? all.emplace_back() : *known;
    if (staged.backup != wanted.backup) staged = wanted;
    CO_TRY(co_await run_.store_checkpoint());
    DriverCell cell(run_, staged);
    CO_TRY(
        co_await driver->restore({.backup = &opened_, .target = target_, .checkpoint = &cell}, work_for(run_, job_)));
    co_return co_await driver->publish(target_, work_for(run_, job_));
  }

  RestoreRun& run_;
  const SourceKey key_;
  const Id128 job_;
  const backup::RestoreTarget target_;
  const std::string saved_pool_;
  backup::OpenBackup opened_;
  bool is_copy_ = false;  // this job or an earlier one has restored the source under its name
  bool is_original_ = false;
  bool lost_ = false;
  std::optional<std::string> held_backup_;  // none: the name is free; empty: its data is not from a backup
};

// An earlier restore may have brought back sources that did not exist at this one's date.
Task<Result<void>> report_other_copies(RestoreRun& run, SourceKind kind) {
  if (!run.has_date_limit() || run.job.request.configuration_only || !run.job.drivers.contains(kind))
    co_return Result<void>();
  CO_TRY(const auto sources, co_await run.job.drivers.at(kind)->list(run.job.work.cancel));
  std::set<Id128> known;
  for (const auto& [key, id] : run.local_ids) known.insert(id);
  const Records& saved = run.archive[kind == SourceKind::volume ? Section::volume : Section::file_system];
  for (const backup::Source& source : sources) {
    const auto held = source.labels.find(kRestoredFromLabel);
    if (held == source.labels.end() || known.contains(source.id) || saved.contains(source.name)) continue;
    run.report.add({item_kind(kind), source.name, held->second},
                   Outcome::skip("it is left from an earlier restore, and the configuration of that date lacks it"));
  }
  co_return Result<void>();
}

// The original may still run, and remove a backup before its turn. Its data then stays for a day, but not its manifest.
Task<std::map<std::string, backup::OpenBackup>> open_in_advance(RestoreRun& run, const ChosenBackups& backups) {
  std::map<std::string, backup::OpenBackup> opened;
  for (const auto& [key, chosen] : backups) {
    if (run.is_dry() || chosen.id.empty()) continue;
    auto backup = co_await run.job.repository->open_backup(chosen.id);
    // Each source reports its own failure.
    if (is_transient(backup.code())) break;
    if (backup) opened.emplace(chosen.id, std::move(*backup));
  }
  co_return opened;
}

}  // namespace

Task<Result<void>> restore_sources(RestoreRun& run, ChosenBackups backups) {
  if (run.job.request.configuration_only) backups.clear();
  std::map<std::string, backup::OpenBackup> opened = co_await open_in_advance(run, backups);
  std::vector<RestoredVolume> volumes;
  for (const SourceKind kind : {SourceKind::volume, SourceKind::file_system}) {
    size_t failures = 0;
    for (const auto& [name, record] :
         run.archive[kind == SourceKind::volume ? Section::volume : Section::file_system]) {
      CO_TRY(const auto saved, decode_saved<SavedSource>(record));
      const auto entry = backups.extract({kind, saved.id});
      const ChosenBackup chosen = entry.empty() ? ChosenBackup() : entry.mapped();
      SourceRestore source(run, kind, name, saved);
      const Result<Outcome> outcome =
          co_await source.run(chosen, std::move(opened[chosen.id]), failures >= kMaxTransientFailures);
      failures = is_transient(outcome.code()) ? failures + 1 : 0;
      CO_TRY(co_await run.finish(source.item(chosen), outcome));
      if (kind == SourceKind::volume) volumes.push_back(source.volume(chosen, outcome.has_value()));
      // Also for an earlier job's copy, or a second restore would hide why the first has failed.
      if (!outcome || source.item(chosen).backup != chosen.id) continue;
      report_vanished_backup(run, name, saved.id, chosen);
      report_group_error(run, name, chosen);
    }
  }
  for (const auto& [key, unlisted] : backups) {
    const Section section = key.first == SourceKind::volume ? Section::volume : Section::file_system;
    Result<Outcome> outcome =
        Outcome::skip("it did not exist when the configuration was saved; restore it by its id if you need it");
    Records& notes = run.archive[Section::rolled_back];
    const auto note = notes.find(SavedRollback::key(section, unlisted.source_name));
    bool rolled_back = false;
    if (note != notes.end()) {
      CO_TRY(const auto saved, decode_saved<SavedRollback>(note->second));
      rolled_back = saved.source == key.second;
    }
    if (rolled_back) notes.erase(note);
    const bool name_is_taken = run.archive[section].contains(unlisted.source_name);
    const bool is_namesake = name_is_taken && unlisted.newer_than_configuration;
    SourceRestore source(run, key.first,
                         is_namesake ? report_namesake(run, key.second, unlisted) : unlisted.source_name,
                         {.id = key.second});
    // A job saves the configuration last, so a new source can have a backup before any configuration lists it.
    if (unlisted.newer_than_configuration || (rolled_back && !name_is_taken)) {
      outcome = co_await source.run(unlisted, std::move(opened[unlisted.id]), false);
      if (key.first == SourceKind::volume) volumes.push_back(source.volume(unlisted, outcome.has_value()));
      if (outcome && source.item(unlisted).backup == unlisted.id)
        report_group_error(run, unlisted.source_name, unlisted);
      if (outcome && !outcome->skipped)
        outcome = Outcome{
            fmt::format("{}; {}, so attach or export it by hand", outcome->message,
                        rolled_back ? "it was missing after a recovery" : "it is newer than the configuration")};
    }
    CO_TRY(co_await run.finish(source.item(unlisted), outcome));
  }
  if (const Result<void> checked = co_await report_split_schedules(run, std::move(volumes)); !checked)
    CO_TRY(co_await run.finish({"group", "schedules"}, checked.error()));
  CO_TRY(co_await report_other_copies(run, SourceKind::volume));
  co_return co_await report_other_copies(run, SourceKind::file_system);
}

Task<Result<void>> recheck_sources(RestoreRun& run) {
  const client::Client& cluster = run.services.client;
  const auto has_lost = [&](engine::GroupId group) { return client::last_loss(cluster, group) > run.first_epoch; };
  if (std::ranges::none_of(cluster.all_groups(), has_lost)) co_return Result<void>();
  const auto copies = std::exchange(run.copies, {});
  for (const auto& [key, item] : copies) {
    SourceRestore source(run, key.first, item.name, {.id = key.second});
    const Result<void> intact = co_await source.recheck();
    CO_TRY(run.may_continue());
    if (intact) {
      run.copies[key] = item;
    } else {
      run.local_ids.erase(key);
      run.report.fail(item, intact.error());
    }
    co_await run.services.clock.yield();
  }
  co_return Result<void>();
}

Task<Result<void>> discard_staged_copies(RestoreRun& run) {
  while (!run.checkpoint.staged.empty()) CO_TRY(co_await discard_copy(run, run.checkpoint.staged.back()));
  co_return Result<void>();
}

}  // namespace cairn::restore
