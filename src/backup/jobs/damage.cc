#include "backup/jobs/damage.h"

#include <algorithm>
#include <utility>

#include "backup/jobs/backup_loss.h"
#include "backup/jobs/group_census.h"
#include "backup/jobs/live_backups.h"
#include "backup/jobs/missing_backups.h"
#include "backup/repository/layout.h"
#include "remote/settings.h"

namespace cairn::backup {
namespace {

// One server can have several names, ports and schemes, so only the bucket and the prefix tell remotes apart.
bool names_same_bucket(const std::string& stored_url, const std::string& read_url) {
  const auto stored = remote::parse_url(stored_url);
  const auto read = remote::parse_url(read_url);
  return stored && read && stored->bucket == read->bucket && stored->prefix == read->prefix;
}

void mark_copy_damaged(ManagerState& state, CopyRecord& copy, const Error& cause, bool distrust) {
  if (!is_lost_object(cause.code())) return;
  copy.last_error = job_error_text(cause);
  if (copy.damaged && (copy.distrust_pending || !distrust)) return;
  copy.damaged = true;
  copy.distrust_pending = copy.distrust_pending || distrust;
  state.unsaved_damage.insert(copy.key());
  ++state.damage_count;
  state.protection_changed = true;
}

// The first cause may be gone, so the status names what must be removed now.
void explain_remaining_damage(ManagerState& state, const CopyRecord& before, const Error& cause) {
  const auto found = state.copies.find(before.key());
  if (found == state.copies.end() || !found->second.damaged) return;
  found->second.last_error = job_error_text(cause);
  state.unsaved_damage.insert(before.key());
  state.protection_changed = true;
}

GroupCensus census_of_newest_backups(const ManagerState& state, const remote::Remote& remote) {
  GroupCensus census;
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id == remote.id && copy.has_backup_at(remote.settings.url))
      census.add(newest_backup_on_record(copy));
  }
  return census;
}

std::vector<CopyRecord> damaged_copies_of(const ManagerState& state, const remote::Remote& remote,
                                          const std::set<std::string>& backups) {
  std::vector<CopyRecord> copies;
  for (const auto& [key, copy] : state.copies) {
    if (copy.remote_id != remote.id || !copy.has_backup_at(remote.settings.url)) continue;
    if (copy.damaged && backups.contains(copy.backup)) copies.push_back(copy);
  }
  return copies;
}

// Fails if a restore may choose one of `others` that is not known to be intact, in place of the copy's backup.
Result<void> check_restore_choice(const CopyRecord& copy, const std::vector<BackupInfo>& others,
                                  const GroupCensus& newest) {
  const bool incomplete = newest.lacks_members(newest_backup_on_record(copy));
  const auto recorded = std::ranges::find(others, copy.backup, &BackupInfo::id);
  for (const BackupInfo& info : others) {
    if (info.source.kind != copy.source.kind || info.source.id != copy.source.id || info.id == copy.backup) continue;
    const bool abandoned = info.chain != copy.chain;
    const int64_t unix_ns = info.snapshot.created_unix_ns;
    const bool wins_tie = abandoned || (recorded != others.end() && restore_rank(info) > restore_rank(*recorded));
    const bool newer = unix_ns > copy.snapshot_unix_ns || (wins_tie && unix_ns == copy.snapshot_unix_ns);
    const char* cure = nullptr;
    if (newer) cure = "a new snapshot";
    // A restore passes over an incomplete group.
    if (incomplete && (abandoned || may_be_damaged(copy, info))) cure = "the whole group";
    if (cure != nullptr)
      return Error(Errc::condition_failed, "a restore may prefer backup " + info.id + "; back up " + cure);
  }
  return {};
}

// Until its tombstone is written, other clusters still see a removed backup.
Task<Result<void>> check_removals_are_published(ManagerState& state, Repository& repository, const CopyRecord& copy) {
  CO_TRY(const repo::ChainState known, co_await load_chain_state(state, copy));
  for (const uint64_t sequence : known.pending_removals) {
    const std::string id = repo::BackupId{known.chain, sequence}.to_string();
    if ((co_await repository.open_backup(id)).code() == Errc::not_found) continue;
    co_return Error(Errc::condition_failed, "the removal of backup " + id + " is unfinished; run cairn backup prune");
  }
  co_return Result<void>();
}

// A deleted source cannot be backed up again, so only reading its suspect backups can clear its damage.
Task<Result<void>> verify_deleted_source(ManagerState& state, Repository& repository, const CopyRecord& copy,
                                         const std::vector<BackupInfo>& backups, Error if_it_exists) {
  CO_TRY(Driver* const driver, state.driver(copy.source.kind));
  CO_TRY(const auto sources, co_await driver->list(state.store.token()));
  if (std::ranges::count(sources, copy.source.id, &Source::id) > 0) co_return if_it_exists;
  for (const BackupInfo& info : backups) {
    if (info.id == copy.backup) continue;
    CO_TRY(const Verification found, co_await repository.verify(info.id));
    if (found.damaged > 0) co_return Error(Errc::corrupt, "first repair or remove the damaged backup " + info.id);
  }
  co_return Result<void>();
}

}  // namespace

CopyRecord* find_affected_copy(ManagerState& state, const remote::Remote& remote, const std::string& backup) {
  const auto id = repo::BackupId::parse(backup);
  if (!id) return nullptr;
  CopyRecord* found = nullptr;
  for (auto& [key, copy] : state.copies) {
    if (copy.chain != id->chain && !copy.backup.starts_with(id->chain)) continue;
    if (copy.remote_id == remote.id) return &copy;
    if (names_same_bucket(copy.url, remote.settings.url)) found = &copy;
  }
  return found;
}

void record_damage(ManagerState& state, const remote::Remote& remote, const std::string& backup, const Error& cause) {
  CopyRecord* const copy = find_affected_copy(state, remote, backup);
  if (copy == nullptr) return;
  if (!is_lost_object(cause.code())) {
    if (copy->backup == backup) record_unfinished_verification(state, remote, backup, cause);
    return;
  }
  // Uploads after the last known damage share nothing with earlier backups, even while they are still running.
  const bool may_be_reused = copy->sequence_of(backup) > copy->suspect_sequence;
  if (!may_be_reused && copy->sequence_of(copy->backup) > copy->suspect_sequence) return;
  mark_copy_damaged(state, *copy, cause, may_be_reused);
  // This record ends when its remote moves or is removed, but the backup stays in the bucket.
  record_preferred_damage(state, remote, newest_backup_on_record(*copy), cause);
}

void record_preferred_damage(ManagerState& state, const remote::Remote& remote, const BackupInfo& damaged,
                             const Error& cause) {
  for (auto& [key, copy] : state.copies) {
    if (copy.source.kind != damaged.source.kind || copy.source.id != damaged.source.id) continue;
    if (copy.damaged || copy.backup.empty() || copy.sequence_of(damaged.id) != 0) continue;
    if (!names_same_bucket(copy.url, remote.settings.url)) continue;
    if (copy.snapshot_unix_ns > damaged.snapshot.created_unix_ns) continue;
    record_hidden_backups(state, copy, Error(cause).with_context("a restore may choose backup " + damaged.id));
  }
}

void record_hidden_backups(ManagerState& state, CopyRecord& copy, const Error& cause) {
  mark_copy_damaged(state, copy, cause, /*distrust=*/false);
}

void record_unfinished_verification(ManagerState& state, const remote::Remote& remote, const std::string& backup,
                                    const Error& cause) {
  const Errc code = cause.code();
  if (is_lost_object(code)) return;
  CopyRecord* const copy = find_affected_copy(state, remote, backup);
  if (copy == nullptr || (code == Errc::permission_denied && copy->damaged && copy->distrust_pending)) return;
  copy->verification_error = job_error_text(cause);
  state.unsaved_damage.insert(copy->key());
  ++state.damage_count;
  state.protection_changed = true;
}

void record_failed_pack_check(ManagerState& state, CopyRecord& copy, const Error& cause) {
  record_hidden_backups(state, copy, cause);
  if (!copy.damaged) copy.verification_error = job_error_text(cause);
}

Task<Result<void>> save_damage(ManagerState& state) {
  while (!state.unsaved_damage.empty()) {
    const auto found = state.copies.find(*state.unsaved_damage.begin());
    state.unsaved_damage.erase(state.unsaved_damage.begin());
    if (found != state.copies.end()) CO_TRY(co_await state.store.save(found->second));
  }
  co_return Result<void>();
}

void set_newest_backup(CopyRecord& copy, const BackupInfo& info, const std::string& url) {
  const bool moved = !copy.url.empty() && !is_same_remote_url(copy.url, url);
  if (moved) copy.verified_unix_ns = 0;
  copy.backup = info.id;
  copy.url = url;
  copy.group = info.group;
  copy.group_size = info.group_size;
  copy.group_digest = group_digest_of(info);
  copy.snapshot_unix_ns = info.snapshot.created_unix_ns;
  if (!moved || info.id.empty() || copy.damaged || !is_newest_backup_suspect(copy)) return;
  copy.damaged = true;
  copy.last_error = "backup " + info.id + " may be damaged at this URL; run cairn backup verify";
}

BackupInfo newest_backup_on_record(const CopyRecord& copy) {
  BackupInfo info{
      .source = copy.source,
      .snapshot = {.created_unix_ns = copy.snapshot_unix_ns, .labels = {{kGroupMembersLabel, copy.group_digest}}},
      .group = copy.group,
      .group_size = copy.group_size};
  info.id = copy.backup;
  return info;
}

void set_chain(CopyRecord& copy, const std::string& chain) {
  if (copy.chain != chain) copy.suspect_sequence = 0;
  copy.chain = chain;
}

void record_distrusted_chain(CopyRecord& copy, uint64_t last_sequence) {
  copy.suspect_sequence = std::max(copy.suspect_sequence, last_sequence);
  copy.distrust_pending = false;
}

void record_finished_upload(CopyRecord& copy) {
  // Damage that was found during the upload may be shared.
  if (copy.distrust_pending) copy.damaged = true;
  if (!copy.damaged) copy.last_error.clear();
}

CopyRecord with_interrupted_verification(CopyRecord copy) {
  copy.verification_error = "it was interrupted";
  return copy;
}

void record_verified_backup(CopyRecord& copy, const std::string& url, int64_t now_unix_ns) {
  // At a new URL, clear_damage() must first confirm that a restore would find and choose the backup.
  if (!copy.has_backup_at(url)) copy.damaged = true;
  set_newest_backup(copy, newest_backup_on_record(copy), url);
  copy.verified_unix_ns = now_unix_ns;
  copy.verification_error.clear();
}

bool replace_newest_backup(CopyRecord& copy, const BackupInfo& replacement, const std::string& url) {
  const bool suspect = may_be_damaged(copy, replacement);
  set_newest_backup(copy, replacement, suspect ? copy.url : url);
  return suspect && !std::exchange(copy.damaged, true);
}

void undo_replacement(CopyRecord& copy, const CopyRecord& before, bool was_marked) {
  set_newest_backup(copy, newest_backup_on_record(before), before.url);
  if (was_marked && copy.distrust_pending == before.distrust_pending && copy.last_error == before.last_error)
    copy.damaged = false;
}

Task<Result<void>> clear_damage(ManagerState& state, Repository& repository, remote::Remote remote,
                                std::vector<std::string> backups, IntactBecause reason) {
  const std::vector<CopyRecord> copies =
      damaged_copies_of(state, remote, std::set<std::string>(backups.begin(), backups.end()));
  if (copies.empty()) co_return Result<void>();
  const GroupCensus newest = census_of_newest_backups(state, remote);
  // This also fails while the chains are hidden.
  const auto abandoned = co_await list_abandoned_backups(state, repository, remote.id, Unreadable::skip);
  if (!abandoned && !prevents_restore(abandoned.code())) co_return abandoned.error();
  for (const CopyRecord& before : copies) {
    if (!abandoned) {
      explain_remaining_damage(state, before, abandoned.error());
      continue;
    }
    const auto listing = co_await list_live_backups(state, repository, remote, repo::chain_of(before.backup));
    if (prevents_restore(listing.code())) {
      explain_remaining_damage(state, before, listing.error());
      continue;
    }
    if (!listing) co_return listing.error();
    Result<void> chosen = check_restore_choice(before, *abandoned, newest);
    if (chosen) chosen = co_await check_removals_are_published(state, repository, before);
    if (chosen) {
      chosen = check_restore_choice(before, listing->backups, newest);
      if (!chosen && reason == IntactBecause::verified)
        chosen = co_await verify_deleted_source(state, repository, before, listing->backups, chosen.error());
    }
    if (!chosen) {
      explain_remaining_damage(state, before, chosen.error());
      continue;
    }

    CopyRecord& copy = state.copies.at(before.key());
    if (copy.backup != before.backup || copy.url != before.url || copy.last_error != before.last_error) continue;
    if (reason == IntactBecause::uploaded && is_newest_backup_suspect(copy)) continue;
    if (!listing->unreadable.empty()) {
      copy.last_error = listing->unreadable.front() + "; repair it or run cairn backup remove, then back up again";
    } else if (std::ranges::count(listing->backups, copy.backup, &BackupInfo::id) > 0) {
      copy.damaged = false;
      copy.last_error.clear();
    }
    state.protection_changed = true;
    CO_TRY(co_await state.store.save(copy));
  }
  co_return Result<void>();
}

bool is_newest_backup_suspect(const CopyRecord& copy) {
  return copy.distrust_pending || copy.sequence_of(copy.backup) <= copy.suspect_sequence;
}

Repository::DamageHandler damage_recorder(ManagerState& state, const remote::Remote& remote) {
  return
      [&state, remote](const std::string& backup, const Error& cause) { record_damage(state, remote, backup, cause); };
}

bool may_be_damaged(const CopyRecord& copy, const BackupInfo& info) {
  return info.chain == copy.chain && (copy.distrust_pending || info.sequence <= copy.suspect_sequence);
}

}  // namespace cairn::backup
