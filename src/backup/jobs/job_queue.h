// JobQueue: admits jobs, runs and retries them, and records their outcome.
//
// Invariants:
// - While the term lasts, each unfinished job has one JobRun.
// - The end of a term finishes no job: the next leader resumes it.
// - A job whose cleanup has begun is never resumed, because its checkpoint describes data that may be gone.
#pragma once

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "backup/jobs/job_run.h"
#include "reactor/scope.h"

namespace cairn::backup {

class JobQueue {
 public:
  struct Counters {
    std::map<std::pair<std::string, std::string>, uint64_t> finished;  // by type and result
    uint64_t read_bytes = 0;
    std::map<std::string, uint64_t> transferred_bytes;  // by remote
  };

  JobQueue(ManagerState& state, Scope& scope);
  // Starts the unfinished jobs of earlier terms.
  void resume();

  static Result<void> check_size(const JobRequest& request);
  // Checks a user's request.
  Task<Result<Job>> submit(JobRequest request);
  Task<Result<Job>> add(JobRecord job);
  // Replaces the schedule's job that has not started, if there is one.
  Task<Result<Job>> add_scheduled(JobRecord job);
  Task<Result<Job>> cancel(Id128 id);
  Task<Result<Job>> promote(Id128 id);

  Result<Job> get(Id128 id);
  std::vector<Job> list();
  const Counters& counters();

 private:
  Result<JobRecord*> find(Id128 id);
  std::vector<JobRecord*> newest_first();
  Task<Result<Job>> start(JobRecord& job);
  Task<void> run(JobRecord* job);
  Task<Result<void>> attempt_with_retries(JobRun& run);
  Task<Result<void>> clean_up(JobRun& run);
  std::vector<kv::Mutation> finish(JobRecord& job);
  void update_schedule(const JobRecord& job, std::vector<kv::Mutation>& batch);
  void count(JobRun& run);

  ManagerState& state_;
  Scope& scope_;
  NamedLocks slots_;
  NamedLocks schedule_locks_;
  std::map<Id128, JobRun*> runs_;
  uint64_t last_number_ = 0;
  Counters counters_;
};

}  // namespace cairn::backup
