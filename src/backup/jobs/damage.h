// The one place that records and clears damage on a remote. The module's README lists the readers that report to it.
//
// No other file writes a CopyRecord's `damaged`, `distrust_pending`, `suspect_sequence` or `verification_error`.
#pragma once

#include <string>
#include <vector>

#include "backup/jobs/manager_state.h"
#include "backup/repository/errors.h"

namespace cairn::backup {

// The copy that damage of `backup` on this remote concerns, or null. Two remotes may name one bucket.
CopyRecord* find_affected_copy(ManagerState& state, const remote::Remote& remote, const std::string& backup);

// Takes effect at once for retention and the status; save_damage() makes it durable. Ignores chains without a record.
// Reporting the same backup again causes no further full upload. A cause that is no damage (see errors.h) only makes
// the newest backup unverified.
void record_damage(ManagerState& state, const remote::Remote& remote, const std::string& backup, const Error& cause);
// For chains that cannot be listed. Their data stays in use, because a full upload would be hidden too.
void record_hidden_backups(ManagerState& state, CopyRecord& copy, const Error& cause);
// Marks the source's copies in other chains of the bucket, if a restore would prefer the `damaged` backup to theirs.
void record_preferred_damage(ManagerState& state, const remote::Remote& remote, const BackupInfo& damaged,
                             const Error& cause);
// Ignores failures that are a result: damage, or a wrong id.
void record_unfinished_verification(ManagerState& state, const remote::Remote& remote, const std::string& backup,
                                    const Error& cause);
// For the packs of a newest backup that was found at the remote. A cause that is no damage makes it unverified.
void record_failed_pack_check(ManagerState& state, CopyRecord& copy, const Error& cause);
Task<Result<void>> save_damage(ManagerState& state);

// The one place that gives a copy its backup and URL. The caller has uploaded the backup to `url` or checked its packs
// there, or else marks the copy as damaged. At another URL, a suspect backup is damaged until it is verified there.
void set_newest_backup(CopyRecord& copy, const BackupInfo& info, const std::string& url);
BackupInfo newest_backup_on_record(const CopyRecord& copy);

// The steps of a job that affect what is known of damage. The caller saves the record.
void set_chain(CopyRecord& copy, const std::string& chain);
// The chain's backups after `last_sequence` reuse nothing from before the damage.
void record_distrusted_chain(CopyRecord& copy, uint64_t last_sequence);
void record_finished_upload(CopyRecord& copy);
CopyRecord with_interrupted_verification(CopyRecord copy);
// The newest backup has been read back whole at `url`.
void record_verified_backup(CopyRecord& copy, const std::string& url, int64_t now_unix_ns);
// Before the newest backup is removed. Returns whether it has marked the copy, because the replacement is suspect.
bool replace_newest_backup(CopyRecord& copy, const BackupInfo& replacement, const std::string& url);
// After the removal was refused. Damage that has been recorded since stays.
void undo_replacement(CopyRecord& copy, const CopyRecord& before, bool was_marked);

enum class IntactBecause : uint8_t { uploaded, verified };
// Clears the damage of each source for which a restore of everything would find and choose one of `backups`.
Task<Result<void>> clear_damage(ManagerState& state, Repository& repository, remote::Remote remote,
                                std::vector<std::string> backups, IntactBecause reason);

// For a repository that does not outlive `state`.
Repository::DamageHandler damage_recorder(ManagerState& state, const remote::Remote& remote);

// Backups share packs, so known damage casts doubt on all that the chain had at that time.
bool may_be_damaged(const CopyRecord& copy, const BackupInfo& info);
bool is_newest_backup_suspect(const CopyRecord& copy);

}  // namespace cairn::backup
