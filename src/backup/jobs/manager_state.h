// ManagerState: the records of one term in memory, which the scheduler, the jobs and the monitor share.
//
// A schedule or a finished job may vanish across any co_await. A copy stays while an unfinished job uses its remote.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "backup/backup_manager.h"
#include "backup/jobs/fenced_store.h"
#include "backup/jobs/named_locks.h"
#include "backup/jobs/records.h"
#include "backup/jobs/standby/shared_listings.h"
#include "remote/registry.h"

namespace cairn::backup {

// Only the error is stored. Each term begins with a check.
struct RemoteCheck {
  static constexpr const char* kPrefix = "O/remote-error/";
  // The caller writes the result.
  kv::Mutation set_error(const std::string& name, std::string text);

  remote::Remote checked{};  // as it was when the last check began
  bool running = false;
  std::string error;  // of the last check, or of a later job
  uint64_t failed_jobs = 0;
  bool requested = false;
  bool is_suspect = false;  // The next check also writes, as each does after an error.
  Time not_before;          // limits the rate of requested checks
  Time next;
  Time next_with_packs;
};

struct ManagerState {
  ManagerState(const BackupManager::Context& manager, Drivers all_drivers, ClusterRestorer* cluster_restorer);

  Task<Result<void>> load();
  // Ends the term if this node has lost the lead.
  bool still_leads();
  int64_t now_unix_ns() const { return context.environment.wall.unix_ns(); }
  Result<Driver*> driver(SourceKind kind) const;
  // Both return null if there is none.
  ScheduleRecord* find_schedule(const std::string& name);
  CopyRecord* find_copy(Id128 remote, const std::string& backup);
  // By unfinished jobs.
  std::set<std::string> snapshots_in_use(Id128 except_job = {}) const;
  std::set<std::string> backups_in_use() const;
  // Whether a restore of everything is unfinished. It may use any backup, since two remotes may name one bucket.
  bool restores_all() const;

  const BackupManager::Context& context;
  Loop& loop;
  const Tuning& tuning;
  const Drivers drivers;
  ClusterRestorer* const restorer;
  FencedStore store;
  NamedLocks chain_locks;  // by the key of the copy
  SharedListings standby_listings{loop, tuning.standby_poll / 2};

  std::map<std::string, ScheduleRecord> schedules;  // by name
  std::map<Id128, JobRecord> jobs;
  std::map<std::string, CopyRecord> copies;  // by key
  // By chain: where find_copy() looks first. An entry may be outdated.
  std::map<std::string, std::string> copy_key_hints;

  std::map<std::string, RemoteCheck> remote_checks;  // by name

  std::map<std::string, uint64_t> pruned_bytes;   // by remote
  std::set<std::string> newer_backups;            // that adopt_newer_backup() has found
  std::set<std::string> outdated_configurations;  // backups; see ConfigurationWatch
  // After a recovery: the chain with this cluster's newest backup of each source, by the remote's URL.
  std::map<std::string, std::map<std::pair<SourceKind, Id128>, std::string>> listed_chains;
  std::set<std::string> unsaved_damage;  // keys of copies
  uint64_t damage_count = 0;             // of the changes that record_damage() has made
  bool protection_changed = true;
};

// Errors: not_found; invalid_argument, if it has no key.
Task<Result<remote::Remote>> find_backup_remote(const BackupManager::Context& context, std::string name,
                                                CancelToken cancel);
Task<Result<std::unique_ptr<Repository>>> open_remote_repository(const BackupManager::Context& context,
                                                                 remote::Remote remote, Repository::Options options);

// As in JobItem::kind.
std::string job_item_kind(SourceKind kind);
// "volume db", for messages.
std::string source_title(const Source& source);
// Never empty, and short enough for a record.
std::string job_error_text(const Error& error);

}  // namespace cairn::backup
