#include "backup/jobs/standby/group.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <ctime>
#include <functional>
#include <map>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/group_census.h"
#include "backup/repository/errors.h"

namespace cairn::backup {
namespace {

std::string applied_instant_text(const JobRecord& job) {
  const std::time_t unix_s = job.applied_instant.snapshot_unix_ns / seconds(1).ns;
  return fmt::format("{:%FT%TZ}", fmt::gmtime(unix_s));
}

// Each manifest costs a request, so this reads back only to a backup that was completed before the instant.
Task<Result<std::vector<BackupInfo>>> list_backups_since(const ChainLister& list, std::string chain, int64_t unix_ns,
                                                         std::string& unreadable) {
  const auto is_older = [unix_ns](const BackupInfo& info) { return info.snapshot.created_unix_ns < unix_ns; };
  for (size_t count = 1;; count *= 4) {
    CO_TRY(BackupListing listing, co_await list(chain, count));
    std::vector<BackupInfo>& backups = listing.backups;
    const bool far_enough =
        !backups.empty() && is_older(backups.front()) && backups.front().completed_unix_ns < unix_ns;
    if (!far_enough && backups.size() + listing.unreadable.size() >= count) continue;
    if (!listing.unreadable.empty()) unreadable = listing.unreadable.front();
    std::erase_if(backups, is_older);
    drop_backups_with_tombstones(listing);
    co_return std::move(backups);
  }
}

}  // namespace

void drop_backups_with_tombstones(BackupListing& listing) {
  std::erase_if(listing.backups,
                [&](const BackupInfo& info) { return std::ranges::binary_search(listing.tombstones, info.sequence); });
}

Task<Result<CompleteGroup>> find_complete_group(Repository& repository, GroupSearch search) {
  CompleteGroup found;
  std::vector<BackupInfo> own;
  const ChainLister list_own = [&](std::string chain, size_t newest) {
    return repository.list_readable(std::move(chain), newest);
  };
  for (const std::string& chain : search.own_chains) {
    CO_TRY(const auto backups, co_await list_backups_since(list_own, chain, search.since_unix_ns, found.unreadable));
    own.insert(own.end(), backups.begin(), backups.end());
  }
  std::ranges::sort(own, std::greater(), &restore_rank);
  GroupCensus census;
  for (const BackupInfo& info : own) census.add(info);
  std::map<Id128, std::map<std::string, int64_t>> last_snapshots;  // by volume and group digest
  for (const auto& [chain, volume] : search.other_chains) {
    if (own.empty()) break;
    if (!census.lacks_members(own.front()) && !census.members(own.front()).contains(volume)) continue;
    CO_TRY(const auto backups, co_await list_backups_since(search.list_other, chain,
                                                           own.back().snapshot.created_unix_ns, found.unreadable));
    for (const BackupInfo& info : backups) {
      if (!census.members(info).empty()) census.add(info);
      int64_t& last = last_snapshots[volume][group_digest_of(info)];
      last = std::max(last, info.snapshot.created_unix_ns);
    }
  }
  for (const BackupInfo& info : own) {
    if (census.lacks_members(info)) {
      found.waiting_since_unix_ns = info.completed_unix_ns;
      continue;
    }
    found.backup = info;
    found.peers = census.members(info);
    found.peers.erase(info.source.id);
    for (const Id128& peer : found.peers) {
      for (const auto& [digest, unix_ns] : last_snapshots[peer]) {
        if (digest != group_digest_of(info) && unix_ns > info.snapshot.created_unix_ns)
          found.departed_peers.insert(peer);
      }
    }
    break;
  }
  if (found.waiting_since_unix_ns == 0) found.unreadable.clear();
  co_return found;
}

bool is_standby_peer(const JobRecord& standby, const JobRecord& other) {
  const auto* request = other.as<RestoreRequest>();
  if (request == nullptr || !request->standby || other.cluster != standby.cluster) return false;
  const bool has_copy = other.state == JobState::done ? other.finished_unix_ns >= standby.created_unix_ns
                                                      : other.publishing || (other.staged && !other.cancelling);
  return has_copy && (standby.group_peers.contains(other.source.id) || other.group_peers.contains(standby.source.id));
}

Task<std::set<Id128>> find_removed_peers(ManagerState& state, const JobRecord& standby) {
  std::map<Id128, std::string> promoted;  // before the listing, which may miss a later promotion
  for (const auto& [id, other] : state.jobs) {
    if (other.state == JobState::done && is_standby_peer(standby, other))
      promoted[id] = other.as<RestoreRequest>()->target.name;
  }
  std::set<Id128> removed;
  if (promoted.empty()) co_return removed;
  const auto volumes = co_await state.drivers.at(SourceKind::volume)->list(state.store.token());
  if (!volumes) co_return removed;
  // The label survives a rename, but a user can remove it.
  std::set<std::string> jobs;
  std::set<std::string> unlabelled;
  for (const Source& volume : *volumes) {
    if (const auto label = volume.labels.find("cairn/restored-by"); label != volume.labels.end()) {
      jobs.insert(label->second);
    } else {
      unlabelled.insert(volume.name);
    }
  }
  for (const auto& [id, name] : promoted) {
    if (!jobs.contains(id.to_string()) && !unlabelled.contains(name)) removed.insert(id);
  }
  co_return removed;
}

std::string describe_group_mismatch(const ManagerState& state, const JobRecord& standby, const CompleteGroup& group,
                                    const std::set<Id128>& removed_jobs) {
  constexpr size_t kNamed = 3;
  size_t count = 0;
  std::string text;
  for (const auto& [id, other] : state.jobs) {
    if (!is_standby_peer(standby, other) || removed_jobs.contains(id)) continue;
    const std::string& name = other.as<RestoreRequest>()->target.name;
    if (other.applied.empty()) {
      // If its first restore succeeds, its own promotion checks the instant.
      if (other.finished() && ++count <= kNamed) text += fmt::format(", the first restore of {} has failed", name);
      continue;
    }
    const int64_t ahead_ns = other.applied_instant.snapshot_unix_ns - standby.applied_instant.snapshot_unix_ns;
    if (ahead_ns <= 0 && !other.publishing && group.departed_peers.contains(other.source.id)) {
      if (++count <= kNamed) text += fmt::format(", {} would apply a later one", name);
      continue;
    }
    // Another remote may lack the backups that this one has.
    const bool is_stuck = prevents_restore(other.error) || other.findings.update_has_failed ||
                          other.request.remote != standby.request.remote;
    const bool can_catch_up = ahead_ns < 0 && !other.publishing && !is_stuck && group.peers.contains(other.source.id);
    if (ahead_ns == 0 || can_catch_up || ++count > kNamed) continue;
    text += fmt::format(", {} has backup {} ({} {})", name, other.applied,
                        format_duration(nanoseconds(std::abs(ahead_ns))), ahead_ns > 0 ? "newer" : "older");
  }
  if (count == 0) return "";
  if (count > kNamed) text += fmt::format(", and {} more differ", count - kNamed);
  return fmt::format("its group is at different instants: this copy has backup {}{}", standby.applied, text);
}

std::string describe_promoted_instants(const ManagerState& state, const JobRecord& standby) {
  constexpr size_t kNamed = 3;
  size_t count = 0;
  std::string text = "as of " + applied_instant_text(standby);
  for (const auto& [id, other] : state.jobs) {
    const auto* request = other.as<RestoreRequest>();
    if (request == nullptr || !request->standby || other.source.kind != SourceKind::volume) continue;
    if (other.state != JobState::done && !other.publishing) continue;
    if (other.request.remote != standby.request.remote && other.cluster != standby.cluster) continue;
    const int64_t ahead_ns = other.applied_instant.snapshot_unix_ns - standby.applied_instant.snapshot_unix_ns;
    if (ahead_ns == 0 || ++count > kNamed) continue;
    text += fmt::format("; {} was promoted as of {} ({} {})", request->target.name, applied_instant_text(other),
                        format_duration(nanoseconds(std::abs(ahead_ns))), ahead_ns > 0 ? "newer" : "older");
  }
  if (count > kNamed) text += fmt::format("; {} more promoted volumes differ", count - kNamed);
  return text;
}

}  // namespace cairn::backup
