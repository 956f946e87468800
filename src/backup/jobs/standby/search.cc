#include "backup/jobs/standby/search.h"

#include <algorithm>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/live_backups.h"
#include "backup/repository/layout.h"

namespace cairn::backup {
namespace {

// A chain's last backup may be of an old snapshot. One that completed before a snapshot cannot have a newer one.
Task<Result<BackupInfo>> find_newest_snapshot(Repository& repository, BackupInfo head, std::string& skipped) {
  for (size_t count = 2;; count *= 4) {
    CO_TRY(BackupListing listing, co_await repository.list(head.chain, count));
    if (!listing.unreadable.empty()) skipped = listing.unreadable.front();
    const bool has_all = listing.backups.size() < count;
    drop_backups_with_tombstones(listing);
    if (listing.backups.empty() && has_all) co_return head;
    if (listing.backups.empty()) continue;
    const BackupInfo& newest = *std::ranges::max_element(listing.backups, {}, &restore_rank);
    if (has_all || listing.backups.front().completed_unix_ns <= newest.snapshot.created_unix_ns) co_return newest;
  }
}

}  // namespace

Task<Result<BackupListing>> StandbySearch::list_shared(Repository& repository, std::string chain, size_t newest,
                                                       CancelToken cancel) {
  if (job_.promoting) return repository.list_readable(std::move(chain), newest);
  return run_.state.standby_listings.list(repository, run_.remote.settings.url, std::move(chain), newest, cancel);
}

// The source's own chains are always read again, since the standby applies what they list.
Task<Result<BackupListing>> StandbySearch::list_head(Repository& repository, std::string chain, CancelToken cancel) {
  if (!job_.promoting && chain != repo::chain_of(job_.applied)) {
    CO_TRY(BackupListing shared, co_await list_shared(repository, chain, 1, cancel));
    if (shared.backups.empty() || shared.backups.back().source.id != job_.source.id) co_return std::move(shared);
  }
  co_return co_await repository.list_readable(chain, 1);
}

Task<Result<std::string>> StandbySearch::find_newest(CancelToken cancel) {
  CO_TRY(const auto repository, co_await run_.connect(cancel));
  CO_TRY(const auto chains, co_await repository->list_chains());
  std::optional<BackupInfo> newest;
  GroupSearch search;
  search.list_other = [&](std::string chain, size_t count) {
    return list_shared(*repository, std::move(chain), count, cancel);
  };
  std::map<std::string, std::vector<uint64_t>> tombstones;  // by chain
  unreadable_head_.clear();
  skipped_manifest_.clear();
  for (const std::string& chain : chains) {
    if (other_chains_.contains(chain) && !watch_.is_successor(chain)) continue;
    CO_TRY(const BackupListing listing, co_await list_head(*repository, chain, cancel));
    // A newer backup may still be readable, so the update goes on, and fails afterwards.
    if (!listing.unreadable.empty() && (listing.backups.empty() || listing.backups.back().source.id == job_.source.id))
      unreadable_head_ = listing.unreadable.front();
    if (listing.backups.empty()) continue;
    const BackupInfo& head = listing.backups.back();
    watch_.note(head);
    const bool same_kind = head.cluster == job_.cluster && head.source.kind == job_.source.kind;
    if (!same_kind || head.source.id != job_.source.id) {
      other_chains_[chain] = same_kind ? head.source.id : Id128();
      continue;
    }
    search.own_chains.push_back(chain);
    tombstones[chain] = listing.tombstones;
    CO_TRY(const BackupInfo info, co_await find_newest_snapshot(*repository, head, skipped_manifest_));
    if (!newest || restore_rank(info) > restore_rank(*newest)) newest = info;
  }
  has_all_heads_ = unreadable_head_.empty();
  CO_TRY(note_removal(newest, tombstones[repo::chain_of(job_.applied)]));
  if (!newest) CO_TRY(check_readable());
  if (!newest) co_return Error(Errc::not_found, "the remote no longer has a backup of " + source_title(job_.source));
  for (const std::string& chain : chains) {
    if (other_chains_.contains(chain) && !other_chains_.at(chain).is_zero())
      search.other_chains.emplace_back(chain, other_chains_.at(chain));
  }
  CO_TRY(co_await search_group(*repository, *newest, std::move(search)));
  if (unreadable_head_.empty()) unreadable_head_ = group_.unreadable;
  job_.findings.incomplete = group_.waiting_since_unix_ns != 0 ? searched_backup_ : "";
  // If the remote has never had the whole group, there is no consistent state to keep.
  if (!job_.group_peers.empty()) newest = group_.backup;
  if (!newest || !supersedes_applied(*newest)) co_return job_.applied;

  // A standby never goes back, so it must not apply data that a user has rejected.
  CO_TRY(const bool removed, co_await is_removal_on_record(run_.state, *newest));
  if (!removed && !std::ranges::binary_search(tombstones[newest->chain], newest->sequence)) co_return newest->id;
  unreadable_head_ = "backup " + newest->id + " is not applied, because it may have been removed; remove it again";
  co_return job_.applied;
}

// A later backup ends the warning only once it is applied.
Result<void> StandbySearch::note_removal(const std::optional<BackupInfo>& newest,
                                         const std::vector<uint64_t>& tombstones) {
  TRY(const auto applied, repo::BackupId::parse(job_.applied));
  const bool is_certain = (unreadable_head_.empty() && skipped_manifest_.empty()) ||
                          std::ranges::binary_search(tombstones, applied.sequence);
  bool& is_gone = job_.findings.applied_is_gone;
  if (newest && newest->id == job_.applied) is_gone = false;
  if (is_certain && (!newest || newest->snapshot.created_unix_ns < job_.applied_instant.snapshot_unix_ns))
    is_gone = true;
  return {};
}

bool StandbySearch::supersedes_applied(const BackupInfo& info) const {
  if (info.snapshot.created_unix_ns != job_.applied_instant.snapshot_unix_ns)
    return info.snapshot.created_unix_ns > job_.applied_instant.snapshot_unix_ns;
  return info.completed_unix_ns > job_.applied_instant.completed_unix_ns &&
         last_loss_of_backup(info) <= job_.applied_instant.last_loss;
}

// Updates `group_` and the job's peers.
Task<Result<void>> StandbySearch::search_group(Repository& repository, BackupInfo newest, GroupSearch search) {
  if (newest.group_size < 2) group_ = {.backup = newest};
  const Time start = run_.state.loop.now();
  const bool was_complete = group_.backup && group_.backup->id == newest.id && group_.waiting_since_unix_ns == 0;
  const bool is_early = searched_backup_ == newest.id && start < next_group_search_;
  // A promotion searches again, since a peer's backup may have been removed or completed.
  if (newest.group_size < 2 || (!job_.promoting && (was_complete || is_early))) co_return Result<void>();
  std::ranges::partition(search.other_chains,
                         [this](const auto& chain) { return job_.group_peers.contains(chain.second); });
  // A standby that began with a part of a group learns its peers from an older backup.
  if (!job_.group_peers.empty() || !searched_backup_.empty())
    search.since_unix_ns = job_.applied_instant.snapshot_unix_ns;
  CO_TRY(group_, co_await find_complete_group(repository, std::move(search)));
  searched_backup_ = newest.id;
  // The search for a missing member reads every volume's chain, which must stay a small part of the load.
  next_group_search_ = start + (run_.state.loop.now() - start) * 10;
  if (group_.peers.empty() || group_.peers == job_.group_peers) co_return Result<void>();
  job_.group_peers = group_.peers;
  co_return co_await run_.save();
}

Result<void> StandbySearch::check_readable() const {
  if (unreadable_head_.empty()) return {};
  return Error(Errc::corrupt, unreadable_head_);
}

void StandbySearch::update_warnings() {
  StandbyFindings& findings = job_.findings;
  // Until then, a missing head proves nothing.
  if (has_all_heads_ || findings.successor.empty()) findings.successor = watch_.describe_successor();
  if (has_all_heads_ || !findings.applied_hides_later) findings.applied_hides_later = watch_.applied_hides_later();
}

CompleteGroup StandbySearch::applied_group() const {
  if (!group_.backup || group_.backup->snapshot.created_unix_ns != job_.applied_instant.snapshot_unix_ns) return {};
  return group_;
}

}  // namespace cairn::backup
