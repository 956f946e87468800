// Scheduler: keeps the schedules, takes their snapshots, and queues their backups. It never waits for a remote.
//
// A slot is recorded only after its snapshots exist and its job is stored, so the next leader repeats an interrupted
// one.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "backup/jobs/job_queue.h"
#include "backup/jobs/manager_state.h"
#include "reactor/scope.h"

namespace cairn::backup {

class Scheduler {
 public:
  Scheduler(ManagerState& state, JobQueue& queue, Scope& scope) : state_(state), queue_(queue), scope_(scope) {}

  // Starts the runs that are due.
  void tick();

  // These four do not overlap.
  Task<Result<void>> create(Schedule schedule);
  Task<Result<void>> update(Schedule schedule);
  Task<Result<void>> remove(std::string name);
  Task<Result<Job>> run_now(std::string name);

  std::vector<ScheduleStatus> statuses() const;

 private:
  Result<ScheduleRecord*> find(const std::string& name);
  Task<Result<void>> check(const Schedule& schedule, Selection new_names);
  bool is_retry_due(const ScheduleRecord& record) const;
  Task<void> rewind(std::string name);
  Task<void> run(Schedule schedule, int64_t slot_unix_ns);
  Task<Result<void>> run_slot(const Schedule& schedule, int64_t slot_unix_ns);

  ManagerState& state_;
  JobQueue& queue_;
  Scope& scope_;
  std::set<std::string> running_;
};

}  // namespace cairn::backup
