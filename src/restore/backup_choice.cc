#include "restore/backup_choice.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <functional>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/group_census.h"

namespace cairn::restore {
namespace {

using backup::BackupInfo;
using backup::GroupCensus;
using Listings = std::map<std::string, backup::BackupListing>;  // by chain

// Whether the group of `older` is complete, and has a volume that the group of `newer` lacks.
bool makes_up_for(const GroupCensus& census, const BackupInfo& older, const BackupInfo& newer) {
  return census.lacks_members(newer) && !census.lacks_members(older) &&
         !std::ranges::includes(census.members(newer), census.members(older));
}

bool is_within(const BackupInfo& info, const BackupLimits& limits) {
  return info.cluster == limits.cluster &&
         (limits.snapshot_unix_ns == 0 || info.snapshot.created_unix_ns <= limits.snapshot_unix_ns) &&
         (limits.completed_unix_ns == 0 || info.completed_unix_ns <= limits.completed_unix_ns);
}

Task<Result<Listings>> list_newest(backup::Repository& repository) {
  CO_TRY(const auto chains, co_await repository.list_chains());
  Listings listings;
  for (const std::string& chain : chains) {
    CO_TRY(listings[chain], co_await repository.list_readable(chain, 1));
  }
  co_return listings;
}

Result<Id128> choose_cluster(const Listings& listings, Id128 wanted, Id128 own) {
  std::map<Id128, int64_t> newest;
  std::string cause = "check its URL, and see 'cairn backup list'";
  for (const auto& [chain, listing] : listings) {
    if (!listing.unreadable.empty()) cause = listing.unreadable.front();
    for (const BackupInfo& info : listing.backups)
      newest[info.cluster] = std::max(newest[info.cluster], info.completed_unix_ns);
  }
  if (newest.empty()) return Error(Errc::not_found, "the remote has no readable backups; " + cause);
  if (newest.contains(wanted)) return wanted;
  std::string clusters;
  std::vector<Id128> abbreviated;
  for (const auto& [id, time] : newest) {
    clusters += fmt::format("{}{} ({}last backup {})", clusters.empty() ? "" : ", ", id.to_string(),
                            id == own ? "this cluster, " : "", date_text(time));
    if (id.to_string().substr(0, 8) + std::string(24, '0') == wanted.to_string()) abbreviated.push_back(id);
  }
  if (!wanted.is_zero() && abbreviated.size() == 1) return abbreviated.front();
  if (!wanted.is_zero())
    return Error(Errc::not_found,
                 fmt::format("the remote has no backups of cluster {}, only of {}", wanted.to_string(), clusters));
  if (newest.size() == 1) return newest.begin()->first;
  return Error(Errc::invalid_argument,
               "the remote has backups of several clusters; choose one with --cluster: " + clusters);
}

// Whether `other` follows `chosen` in their chain, but completed before its snapshot: the clock stepped back.
bool follows_clock_step(const BackupInfo& other, const BackupInfo& chosen) {
  return other.chain == chosen.chain && other.sequence > chosen.sequence &&
         other.completed_unix_ns < chosen.snapshot.created_unix_ns;
}

void add_warning(ChosenBackup& chosen, std::string_view text) {
  chosen.warning.append(chosen.warning.empty() ? "" : "; ").append(text);
}

}  // namespace

std::string date_text(int64_t unix_ns) { return fmt::format("{:%FT%TZ}", fmt::gmtime(unix_ns / seconds(1).ns)); }

ChosenBackups choose_newest(std::vector<BackupInfo> backups) {
  std::ranges::sort(backups, std::greater(), &backup::restore_rank);
  GroupCensus available;
  for (const BackupInfo& info : backups) available.add(info);
  struct Candidates {
    const BackupInfo* newest;
    const BackupInfo* best;
    bool saw_complete_group = false;
    const BackupInfo* before_loss = nullptr;
    const BackupInfo* after_clock_step = nullptr;
  };
  std::map<SourceKey, Candidates> sources;
  for (const BackupInfo& info : backups) {
    Candidates& source = sources.try_emplace({info.source.kind, info.source.id}, &info, &info).first->second;
    if (source.before_loss == nullptr && backup::last_loss_of_backup(info) < backup::last_loss_of_backup(*source.best))
      source.before_loss = &info;
    if (source.after_clock_step == nullptr && follows_clock_step(info, *source.newest)) source.after_clock_step = &info;
    if (source.saw_complete_group) continue;
    source.saw_complete_group = !info.group.empty() && !available.lacks_members(info);
    if (makes_up_for(available, info, *source.best)) source.best = &info;
  }
  GroupCensus used;
  for (const auto& [key, source] : sources) used.add(*source.best);
  ChosenBackups chosen;
  for (const auto& [key, source] : sources) {
    const BackupInfo& best = *source.best;
    chosen[key] = {best.id, best.source.name, best.snapshot.created_unix_ns};
    chosen[key].chain = best.chain;
    chosen[key].data_bytes = best.data_bytes;
    chosen[key].newest_unix_ns = source.newest->snapshot.created_unix_ns;
    std::string& error = chosen[key].group_error;
    if (used.lacks_members(best))
      error = fmt::format("not all volumes of group '{}' are restored to this instant", best.group);
    if (source.best != source.newest)
      error += fmt::format("{}backup {} is newer, but its group is incomplete", error.empty() ? "" : "; ",
                           source.newest->id);
    chosen[key].warning = error;
    if (best.snapshot.labels.contains(backup::kUploadedAfterLossLabel))
      add_warning(chosen[key], backup::kUploadedAfterLossWarning);
    if (source.before_loss != nullptr && source.before_loss > source.best) {
      add_warning(chosen[key], fmt::format("its pool had lost data, and backup {} is the last from before that",
                                           source.before_loss->id));
    }
    if (source.after_clock_step != nullptr) {
      add_warning(chosen[key],
                  fmt::format("the clock stepped back, so backup {} may have newer data; see 'cairn backup list'",
                              source.after_clock_step->id));
    }
  }
  return chosen;
}

Task<Result<BackupChoice>> choose_backups(backup::Repository& repository, BackupLimits limits, Id128 own_cluster) {
  CO_TRY(Listings listings, co_await list_newest(repository));
  CO_TRY(limits.cluster, choose_cluster(listings, limits.cluster, own_cluster));
  BackupChoice choice{.limits = limits};
  choice.has_other_cluster = std::ranges::any_of(listings, [&](const auto& entry) {
    const std::vector<BackupInfo>& backups = entry.second.backups;
    return !backups.empty() && backups.back().cluster != limits.cluster && backups.back().cluster != own_cluster;
  });
  std::erase_if(listings, [&](const auto& entry) {
    return !entry.second.backups.empty() && entry.second.backups.back().cluster != limits.cluster;
  });
  // Jobs can overtake each other, so a chain's last backup need not have its newest snapshot.
  for (auto& [chain, listing] : listings) {
    if (listing.backups.empty()) continue;
    CO_TRY(listing, co_await repository.list_readable(chain, 0));
  }

  std::vector<BackupInfo> eligible;
  for (auto& [chain, listing] : listings) {
    choice.unreadable.insert(choice.unreadable.end(), listing.unreadable.begin(), listing.unreadable.end());
    for (BackupInfo& info : listing.backups) {
      if (!is_within(info, limits)) {
        choice.ignores_later |= is_within(info, {limits.cluster, limits.snapshot_unix_ns});
        continue;
      }
      // By the clock of the cluster that made them, which may differ from ours.
      choice.limits.completed_unix_ns = std::max(choice.limits.completed_unix_ns, info.completed_unix_ns);
      eligible.push_back(std::move(info));
    }
  }
  // What retention has left below the limit is older than both the first choice and the newest backups.
  if (limits.completed_unix_ns != 0 &&
      std::ranges::count(eligible, limits.completed_unix_ns, &BackupInfo::completed_unix_ns) == 0) {
    co_return Error(Errc::condition_failed,
                    "the remote no longer has all backups that this job began with; pause the original's schedules, "
                    "cancel the job, and restore again");
  }
  choice.sources = choose_newest(std::move(eligible));
  auto configuration = choice.sources.extract({backup::SourceKind::configuration, Id128()});
  if (configuration.empty()) {
    co_return Error(
        Errc::not_found,
        fmt::format("the remote has no readable backup of the configuration of cluster {}{}; 'cairn backup list' "
                    "shows what can be restored by its id{}",
                    limits.cluster.to_string(),
                    limits.snapshot_unix_ns == 0 ? "" : " before " + date_text(limits.snapshot_unix_ns),
                    choice.unreadable.empty() ? "" : "; " + choice.unreadable.front()));
  }
  choice.configuration = std::move(configuration.mapped());
  for (auto& [key, source] : choice.sources)
    source.newer_than_configuration = source.snapshot_unix_ns > choice.configuration.snapshot_unix_ns;
  co_return choice;
}

}  // namespace cairn::restore
