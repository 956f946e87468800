// The manager's records in the system group. A time of 0 means never.
#pragma once

#include <cstdint>
#include <set>
#include <string>
#include <string_view>

#include "backup/jobs/job.h"

namespace cairn::backup {

struct ScheduleRecord {
  static constexpr const char* kPrefix = "O/schedule/";
  std::string key() const { return kPrefix + schedule.name; }
  const std::string& last_error() const { return snapshot_error.empty() ? backup_error : snapshot_error; }
  // False for the revisions of a removed schedule with the same name.
  bool has_had(int64_t some_revision) const { return some_revision >= first_revision && some_revision <= revision; }

  Schedule schedule{};
  int64_t revision = 0;  // differs after each change, also from that of an earlier schedule with its name
  int64_t first_revision = 0;
  int64_t active_since_unix_ns = 0;  // when it was created, got its remote, or was resumed without one
  int64_t last_slot_unix_ns = 0;
  int64_t last_run_unix_ns = 0;
  int64_t last_success_unix_ns = 0;
  uint32_t retries = 0;         // of the last slot
  bool has_manual_run = false;  // since the last slot, whose snapshots are therefore outdated
  std::string snapshot_error{};
  std::string backup_error{};
  uint64_t slot_epoch = 0;  // of the cluster map, at the first attempt of the last slot
  uint32_t name_tag = 0;    // changes when slots may repeat, so that no run reuses an old snapshot
};

// What a restore must know of a backup when its manifest or the remote is gone.
struct BackupInstant {
  int64_t snapshot_unix_ns = 0;
  int64_t completed_unix_ns = 0;
  uint64_t last_loss = 0;
  bool uploaded_after_loss = false;
  std::string root{};
};

// What a standby last learned of its source's backups. A promotion relies on it if the remote is gone.
struct StandbyFindings {
  bool operator==(const StandbyFindings&) const = default;

  std::string chosen{};              // the backup that the copy should have
  std::string incomplete{};          // the source's newest backup, if its group is incomplete
  std::string successor{};           // the warning that another source has taken its name
  bool applied_is_gone = false;      // it left the remote while no later backup existed
  bool applied_hides_later = false;  // it was dated after them
  bool update_has_failed = false;    // since the applied backup; unlike the job's error, it outlasts a new attempt
};

struct JobRecord : Job {
  static constexpr const char* kPrefix = "O/job/";
  std::string key() const { return kPrefix + id.to_string(); }
  std::string checkpoint_key() const { return "O/checkpoint/" + id.to_string(); }
  bool finished() const { return state >= JobState::done; }
  template <typename Request>
  const Request* as() const {
    return std::get_if<Request>(&request.what);
  }
  bool restores() const { return as<RestoreRequest>() != nullptr || as<ClusterRestoreRequest>() != nullptr; }
  // Of a standby: `applied`, unless it knows of a better one.
  const std::string& wanted_backup() const;

  uint64_t number = 0;  // orders the jobs, whatever the clock does
  uint32_t attempts = 0;
  bool automatic = false;  // no user has asked for it
  bool cancelling = false;
  bool discarding = false;  // the outcome is decided, and only the cleanup is left
  bool staged = false;      // a driver may have something to discard

  // Of a backup.
  std::string snapshot{};
  std::string snapshot_error{};  // of the slot that queued the job
  std::string configuration_backup{};
  int64_t schedule_revision = 0;
  uint64_t snapshot_epoch = 0;  // of the cluster map, before the snapshots were taken

  // Of a restore.
  Source source{};
  Id128 cluster{};
  std::string applied{};   // the last backup that was restored completely
  std::string applying{};  // the backup that the checkpoint belongs to
  BackupInstant applied_instant{};
  BackupInstant applying_instant{};
  bool replace_all = false;  // the difference from `applied` is not enough
  bool promoting = false;
  bool publishing = false;
  std::set<Id128> group_peers{};  // the other volumes of the last complete group that a standby has seen
  StandbyFindings findings{};
  std::string refusal{};  // why the last promotion was refused; the next one accepts exactly that

  // Of a removal: the backup existed, so its absence now means success.
  bool removing = false;
};

// What this cluster knows about one source on one remote. It is stored before the first hold.
struct CopyRecord {
  static constexpr const char* kPrefix = "O/copy/";
  std::string key() const { return kPrefix + suffix(); }
  std::string chain_key() const { return "O/chain/" + suffix(); }
  // Its value is the tree's key at which the next scheduled run goes on reading the backup back.
  std::string read_back_key() const { return "O/read-back/" + suffix(); }
  std::string suffix() const;
  // With another URL, the remote may be another bucket.
  bool has_backup_at(const std::string& remote_url) const;
  // 0 for a backup of another chain.
  uint64_t sequence_of(const std::string& id) const;

  Id128 remote_id{};
  Source source{};  // without labels
  std::string chain{};
  std::string base_snapshot{};  // of the chain's head
  std::string backup{};         // of the newest snapshot
  std::string url{};            // at which `backup` was stored, or found after a move
  int64_t snapshot_unix_ns = 0;
  int64_t verified_unix_ns = 0;
  int64_t pruned_unix_ns = 0;
  bool prune_pending = false;
  bool damaged = false;
  bool distrust_pending = false;  // the chain has not been told of the damage
  std::string last_error{};
  uint64_t suspect_sequence = 0;  // the chain's backups up to this one may be damaged; later ones reuse nothing
  std::string group{};            // of `backup`
  uint32_t group_size = 0;
  std::string group_digest{};
  std::string verification_error{};    // of one that did not finish; stops retention until `backup` is verified
  int64_t chain_replaced_unix_ns = 0;  // when a chain last replaced another
};

bool is_same_remote_url(const std::string& first, const std::string& second);

// For the three records and JobRequest.
template <typename Record>
std::string encode_manager_record(Record record);
template <typename Record>
[[nodiscard]] bool decode_manager_record(std::string_view bytes, Record& record);

}  // namespace cairn::backup
