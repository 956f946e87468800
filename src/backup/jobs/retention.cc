#include "backup/jobs/retention.h"

#include <algorithm>
#include <map>
#include <ranges>
#include <set>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/damage.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/missing_backups.h"
#include "backup/schedules/calendar.h"
#include "base/bounded_clock.h"

namespace cairn::backup {
namespace {

constexpr Retention kAutomaticConfigurations{.last = 30, .hourly = 0, .daily = 0, .weekly = 0};

// The job's own come first. Abandoned chains are left out, because nothing records their damage.
std::vector<const CopyRecord*> volume_copies_of_remote(const JobRun& run) {
  std::vector<const CopyRecord*> copies;
  for (const auto& [key, copy] : run.state.copies) {
    if (copy.remote_id == run.remote.id && copy.source.kind == SourceKind::volume && !copy.chain.empty())
      copies.push_back(&copy);
  }
  std::ranges::partition(copies,
                         [&](const CopyRecord* copy) { return run.retention.sources.contains(copy->source.id); });
  return copies;
}

// At a new URL, manifests may have arrived without their packs.
bool is_copy_unconfirmed(const JobRun& run, const CopyRecord& copy) {
  return !copy.verification_error.empty() || !copy.has_backup_at(run.remote.settings.url);
}

// `intact` is needed only for the backup of a group.
bool is_usable_backup(const CopyRecord& copy, const BackupInfo& info, const GroupCensus* intact) {
  return !may_be_damaged(copy, info) && (info.group.empty() || !intact->lacks_members(info));
}

const GroupCensus* census_if_read(const RetentionState& retention) {
  return retention.census && retention.census->has_value() ? &**retention.census : nullptr;
}

// Takes a chain's backups, newest first, and finds those from before each data loss, back to the last usable one.
class LossBoundary {
 public:
  bool is_at(const CopyRecord& copy, const BackupInfo& info, const GroupCensus* intact) {
    const uint64_t loss = last_loss_of_backup(info);
    const bool precedes = loss < later_loss_;
    if (!precedes || is_usable_backup(copy, info, intact)) later_loss_ = loss;
    return precedes;
  }

 private:
  uint64_t later_loss_ = 0;
};

// `backups` are oldest first.
void add_groups_before_loss(JobRun& run, const CopyRecord& copy, const std::vector<BackupInfo>& backups,
                            const GroupCensus& intact) {
  if (!run.retention.groups_before_loss) return;
  LossBoundary boundary;
  for (const BackupInfo& info : std::views::reverse(backups)) {
    if (info.schedule == run.job.schedule && boundary.is_at(copy, info, &intact))
      run.retention.groups_before_loss->insert(info.group);
  }
}

// Nothing records the damage of an abandoned chain, so any of its backups from before a loss may be the last intact
// one. A chain that is unreadable, and may be another cluster's, can matter only to the `incomplete` groups.
Task<Result<void>> add_abandoned_groups_before_loss(JobRun& run, Repository& repository,
                                                    std::map<Id128, uint64_t> last_losses,
                                                    std::set<std::string> incomplete) {
  auto& groups = run.retention.groups_before_loss;
  if (!groups || incomplete.empty()) co_return Result<void>();
  const auto abandoned = co_await list_abandoned_backups(run.state, repository, run.remote.id);
  if (prevents_restore(abandoned.code())) {
    groups->merge(incomplete);
    co_return Result<void>();
  }
  if (!abandoned) co_return abandoned.error();
  for (const BackupInfo& info : *abandoned)
    last_losses[info.source.id] = std::max(last_losses[info.source.id], last_loss_of_backup(info));
  for (const BackupInfo& info : *abandoned) {
    if (last_loss_of_backup(info) < last_losses[info.source.id]) groups->insert(info.group);
  }
  co_return Result<void>();
}

// Up to this time, the backup that shows a group to be from before a loss may be absent, and arrive later.
int64_t losses_unknown_until(const JobRun& run, const std::vector<const CopyRecord*>& copies,
                             const std::map<Id128, uint64_t>& last_losses) {
  int64_t unix_ns = 0;
  for (const CopyRecord* copy : copies) {
    const auto loss = last_losses.find(copy->source.id);
    if (loss != last_losses.end() && loss->second == 0 && copy->has_backup_at(run.remote.settings.url)) continue;
    unix_ns = std::max(unix_ns, copy->chain_replaced_unix_ns);
    if (!copy->has_backup_at(run.remote.settings.url)) unix_ns = std::max(unix_ns, copy->snapshot_unix_ns);
  }
  return unix_ns;
}

// Omits backups that may be damaged. Reads the chains of other volumes only while a group lacks a member.
Task<Result<GroupCensus>> read_group_census(JobRun& run, Repository& repository) {
  const RetentionState& retention = run.retention;
  std::vector<std::pair<const CopyRecord*, std::vector<BackupInfo>>> chains_with_loss;
  GroupCensus intact;
  GroupCensus listed;
  std::map<Id128, uint64_t> last_losses;                         // by volume
  std::map<std::pair<int64_t, std::string>, BackupInfo> groups;  // one backup for each instant and digest
  const auto lacks_members = [&](const auto& entry) { return listed.lacks_members(entry.second); };
  const std::vector<const CopyRecord*> copies = volume_copies_of_remote(run);
  for (const CopyRecord* copy : copies) {
    const bool selected = retention.sources.contains(copy->source.id);
    if (!selected && std::ranges::none_of(groups, lacks_members)) break;
    CO_TRY(BackupListing listing, co_await list_live_backups(run.state, repository, run.remote, copy->chain));
    if (!listing.unreadable.empty())
      co_return Error(
          Errc::condition_failed,
          "groups keep all backups until an unreadable one is repaired or removed: " + listing.unreadable.front());
    for (const BackupInfo& info : listing.backups) {
      listed.add(info);
      last_losses[info.source.id] = std::max(last_losses[info.source.id], last_loss_of_backup(info));
      if (!may_be_damaged(*copy, info) && !is_copy_unconfirmed(run, *copy)) intact.add(info);
      if (info.schedule != run.job.schedule) continue;
      if (selected && !info.group.empty())
        groups.try_emplace({info.snapshot.created_unix_ns, group_digest_of(info)}, info);
    }
    if (std::ranges::adjacent_find(listing.backups, std::ranges::less(), &last_loss_of_backup) != listing.backups.end())
      chains_with_loss.emplace_back(copy, std::move(listing.backups));
  }
  // The volume that lost data may have been removed since.
  for (const auto& [copy, backups] : chains_with_loss) add_groups_before_loss(run, *copy, backups, intact);
  std::set<std::string> incomplete;
  const int64_t unknown_until_ns = losses_unknown_until(run, copies, last_losses);
  for (const auto& entry : groups) {
    if (!lacks_members(entry)) continue;
    incomplete.insert(entry.second.group);
    if (retention.groups_before_loss && entry.second.snapshot.created_unix_ns <= unknown_until_ns)
      run.retention.groups_before_loss->insert(entry.second.group);
  }
  CO_TRY(co_await add_abandoned_groups_before_loss(run, repository, std::move(last_losses), std::move(incomplete)));
  co_return intact;
}

// The ids to keep of `backups`, which are newest first. One that may be damaged, or whose group is incomplete,
// displaces no other. The newest one of a complete group always stays, as do all that might be that one.
std::set<std::string> retained_backups(const JobRun& run, const Retention& keep, const std::vector<BackupInfo>& backups,
                                       const CopyRecord& copy) {
  std::set<std::string> ids;
  std::vector<int64_t> counted;
  bool has_complete_group = false;
  for (const BackupInfo& info : backups) {
    const bool grouped = !info.group.empty();
    const bool usable = is_usable_backup(copy, info, census_if_read(run.retention));
    const bool repeated = std::ranges::count(counted, info.snapshot.created_unix_ns) > 0;
    counted.push_back(info.snapshot.created_unix_ns);
    const bool wanted = apply_retention(keep, counted).back();
    if (!wanted || !usable || repeated) counted.pop_back();
    if (wanted || (grouped && !has_complete_group)) ids.insert(info.id);
    has_complete_group = has_complete_group || (grouped && usable);
  }
  return ids;
}

std::vector<BackupInfo> backups_by_date(const std::vector<BackupInfo>& backups, int64_t now_unix_ns) {
  std::vector<int64_t> times(backups.size());
  std::ranges::transform(backups, times.begin(), [](const BackupInfo& info) { return info.snapshot.created_unix_ns; });
  std::vector<BackupInfo> sorted;
  for (const size_t i : order_by_date(times, now_unix_ns)) sorted.push_back(backups[i]);
  return sorted;
}

// Each may be the last intact one, so only a user removes it.
void keep_backups_before_loss(const RetentionState& retention, const CopyRecord& copy,
                              const std::vector<BackupInfo>& backups, std::set<std::string>& kept) {
  const auto& groups = retention.groups_before_loss;
  LossBoundary boundary;
  for (const BackupInfo& info : backups) {
    if (boundary.is_at(copy, info, census_if_read(retention)) ||
        (!info.group.empty() && (!groups || groups->contains(info.group))))
      kept.insert(info.id);
  }
}

// A configuration has the name of its run's snapshots. A run that saved none needs the one before it.
void keep_needed_configurations(const RetentionState& retention, const std::vector<BackupInfo>& configurations,
                                std::set<std::string>& kept) {
  std::map<std::string, int64_t> unmatched = retention.kept_snapshots;
  for (const BackupInfo& info : configurations) {
    if (retention.kept_snapshots.contains(info.snapshot.name)) kept.insert(info.id);
    unmatched.erase(info.snapshot.name);
  }
  for (const int64_t unix_ns : std::views::values(unmatched)) {
    const auto earlier = std::ranges::find_if(
        configurations, [&](const BackupInfo& info) { return info.snapshot.created_unix_ns <= unix_ns; });
    if (earlier != configurations.end()) kept.insert(earlier->id);
  }
}

std::vector<std::string> choose_expired_backups(JobRun& run, const Retention& keep,
                                                const std::vector<BackupInfo>& backups, const CopyRecord& copy,
                                                bool keep_all) {
  const bool is_configuration = copy.source.kind == SourceKind::configuration;
  std::set<std::string> kept = retained_backups(run, keep, backups, copy);
  kept.merge(retained_backups(run, keep, backups_by_date(backups, run.state.now_unix_ns()), copy));
  kept.insert(copy.backup);
  kept.merge(run.state.backups_in_use());
  keep_backups_before_loss(run.retention, copy, backups, kept);
  if (is_configuration) keep_needed_configurations(run.retention, backups, kept);
  const int64_t now = earliest_unix_ns(run.state.context.environment.wall);
  std::vector<std::string> expired;
  for (const BackupInfo& info : backups) {
    if (!keep_all && !kept.contains(info.id) && info.locked_until_unix_ns <= now) {
      expired.push_back(info.id);
    } else if (!is_configuration) {
      run.retention.kept_snapshots.try_emplace(info.snapshot.name, info.snapshot.created_unix_ns);
    }
  }
  return expired;
}

}  // namespace

bool is_retention_on_hold(const JobRun& run) {
  if (run.state.restores_all()) return true;
  // The user may have paused it to save backups, or meant its new keep rules for other sources or another remote.
  const ScheduleRecord* record = run.state.find_schedule(run.job.schedule);
  return !run.job.schedule.empty() && (record == nullptr || record->revision != run.job.schedule_revision);
}

Task<Result<std::vector<std::string>>> find_expired_backups(JobRun& run, Repository& repository, const CopyRecord& copy,
                                                            bool until_last_success) {
  const std::vector<std::string> none;
  const std::string& schedule = run.job.schedule;
  RetentionState& retention = run.retention;
  const bool is_configuration = copy.source.kind == SourceKind::configuration;
  if (schedule.empty() && !(is_configuration && run.job.automatic)) co_return none;
  if (!schedule.empty() && is_configuration && !retention.has_all_kept_snapshots) co_return none;

  CO_TRY(BackupListing listing, co_await list_live_backups(run.state, repository, run.remote, copy.chain));
  std::vector<BackupInfo>& own = listing.backups;
  std::erase_if(own, [&](const BackupInfo& info) {
    return info.schedule != schedule ||
           (schedule.empty() && !info.snapshot.labels.contains(kAutomaticConfigurationLabel));
  });
  std::ranges::reverse(own);
  const bool grouped = std::ranges::any_of(own, [](const BackupInfo& info) { return !info.group.empty(); });
  if (grouped && !retention.census) {
    retention.damage_count = run.state.damage_count;
    retention.census = co_await read_group_census(run, repository);
  }
  if (grouped && !retention.census->has_value()) co_return retention.census->error();
  if (!schedule.empty() && !listing.unreadable.empty()) {
    co_return Error(Errc::condition_failed,
                    "no backup expires until an unreadable one is repaired or removed: " + listing.unreadable.front());
  }

  if (!retention.has_listed_chains) {
    const auto chains = co_await repository.list_chains();
    if (!chains && !prevents_restore(chains.code())) co_return chains.error();
    retention.has_listed_chains = chains.has_value();
  }
  // A restore may not find the newer backups, so the ids that a user has saved must stay valid.
  const bool hidden = !retention.has_listed_chains || (copy.damaged && !is_newest_backup_suspect(copy));

  const ScheduleRecord* record = run.state.find_schedule(schedule);
  if (record != nullptr && until_last_success) {
    // Before its first success, a schedule may have the backups of an earlier one with its name.
    const int64_t limit =
        record->last_success_unix_ns != 0 ? record->last_success_unix_ns : record->active_since_unix_ns;
    std::erase_if(own, [&](const BackupInfo& info) { return info.completed_unix_ns > limit; });
  }
  const bool keep_all = hidden || is_copy_unconfirmed(run, copy) || is_retention_on_hold(run) ||
                        is_date_uncertain(run.state.context.environment.wall) ||
                        (grouped && retention.damage_count != run.state.damage_count);
  co_return choose_expired_backups(run, record != nullptr ? record->schedule.keep : kAutomaticConfigurations, own, copy,
                                   keep_all);
}

}  // namespace cairn::backup
