// BackupManager: runs schedules and jobs. Every node has one beside its volume manager, and it leads while that does.
// On taking the lead it stores a new epoch in the system group, which is a condition of all its later batches.
//
// Errors of all calls: unavailable, if it does not lead;
// invalid_argument, not_found, already_exists and condition_failed, with messages for people.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "backup/environment.h"
#include "backup/jobs/job.h"
#include "base/alarms.h"
#include "client/client.h"
#include "remote/s3_client.h"

namespace cairn::backup {

// The newest off-site copy of a source, from the cluster's own records. A time of 0 means never.
struct Protection {
  Source source{};
  std::vector<std::string> schedules{};
  std::string remote{};
  std::string backup{};  // empty: it has no off-site copy
  int64_t snapshot_unix_ns = 0;
  int64_t verified_unix_ns = 0;
  bool overdue = false;
  bool damaged = false;
  std::string last_error{};
  bool group_incomplete = false;  // on some remote, the newest backups of its group are not of one instant
  bool failing = false;           // its last scheduled backup or verification, or the check of its remote, has failed
};

class BackupManager {
 public:
  using CallContext = client::CallContext;

  // All outlive the manager. Remotes are read from their registry through `client`.
  struct Context {
    Environment environment;
    client::Client& client;
    remote::ClientFactory& remotes;
    // Whether this node's volume manager accepts changes. Two nodes may believe so for a while.
    std::function<bool()> leads;
    // Whether the cluster has other nodes, and none has told its time. May be empty.
    std::function<bool()> lacks_clock_votes{};
  };

  static std::unique_ptr<BackupManager> create(Context context);
  virtual ~BackupManager() = default;

  // These stay valid until stop() has returned. Tests may leave out drivers and the restorer.
  virtual void start(Drivers drivers, ClusterRestorer* restorer) = 0;
  // Interrupts the jobs, which the next leader resumes.
  virtual Task<void> stop() = 0;
  virtual const Environment& environment() const = 0;

  virtual Task<Result<void>> create_schedule(Schedule schedule, CallContext context) = 0;
  virtual Task<Result<void>> update_schedule(Schedule schedule, CallContext context) = 0;
  // Its snapshots and backups stay.
  virtual Task<Result<void>> remove_schedule(std::string name, CallContext context) = 0;
  virtual Task<Result<std::vector<ScheduleStatus>>> schedules(CallContext context) = 0;
  virtual Task<Result<Job>> run_schedule(std::string name, CallContext context) = 0;

  // Returns once the job is stored. A restore that equals a failed one resumes that job.
  virtual Task<Result<Job>> submit(JobRequest request, CallContext context) = 0;
  virtual Task<Result<Job>> job(Id128 id, CallContext context) = 0;
  // Newest first: the unfinished ones, failed restores with a staged copy, and the last 100 others.
  virtual Task<Result<std::vector<Job>>> jobs(CallContext context) = 0;
  // Also discards the staged copy of a failed restore or a standby.
  virtual Task<Result<Job>> cancel(Id128 id, CallContext context) = 0;
  // Makes a standby publish its copy and finish.
  virtual Task<Result<Job>> promote(Id128 id, CallContext context) = 0;

  // On any node. Takes the key from the registry. The manager outlives the result, and records the damage that it
  // finds while this node leads.
  virtual Task<Result<std::unique_ptr<Repository>>> open_repository(std::string remote,
                                                                    Repository::Options options) = 0;
  // Before a remote is removed: releases its holds and forgets its chains, without contacting it. Errors:
  // condition_failed, if a schedule or an unfinished job uses it.
  virtual Task<Result<void>> release_remote(std::string remote, CallContext context) = 0;

  // Somebody's check of the remote has failed. If this node leads, it checks at once, so that health follows.
  virtual void suspect_remote(const std::string& remote) = 0;

  // Of every source. Contacts no remote.
  virtual Task<Result<std::vector<Protection>>> protection(CallContext context) = 0;
  // Both are empty unless it leads. The metrics are Prometheus text.
  virtual std::vector<Alarm> alarms() const = 0;
  virtual std::string metrics() const = 0;
};

}  // namespace cairn::backup
