#include "backup/jobs/job_queue.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <functional>
#include <ranges>

#include "backup/jobs/damage.h"
#include "backup/jobs/standby/group.h"
#include "backup/schedules/snapshot_set.h"
#include "base/log.h"
#include "reactor/backoff.h"

namespace cairn::backup {
namespace {

constexpr size_t kMaxOpenJobs = 4096;
constexpr size_t kJobHistory = 100;
constexpr int kJobRetries = 50;
constexpr int kJobCleanupRetries = 4;
constexpr std::array kJobTypes = {"backup", "restore", "restore_all", "verify", "prune"};
static_assert(kJobTypes.size() == std::variant_size_v<decltype(JobRequest::what)>);

// Two would fill the same buckets, perhaps up to different dates.
Result<void> check_only_cluster_restore(const ManagerState& state, const JobRecord& job) {
  const auto restores_all = [](const JobRecord& one) {
    const auto* request = one.as<ClusterRestoreRequest>();
    return request != nullptr && !request->dry_run;
  };
  for (const auto& [id, other] : state.jobs) {
    if (!restores_all(job) || !restores_all(other) || other.finished() || other.cancelling) continue;
    return Error(Errc::condition_failed,
                 fmt::format("another restore of everything is running; run 'cairn backup wait {0}' or 'cairn backup "
                             "cancel {0}' first",
                             id.to_string()));
  }
  return {};
}

bool job_may_retry(Errc code) {
  return code == Errc::unavailable || code == Errc::timed_out || code == Errc::busy || code == Errc::closed ||
         code == Errc::stale_epoch || code == Errc::cancelled;
}

// A failed restore keeps its staged copy for the next try, unless its request was wrong.
bool job_keeps_staged_copy(const JobRecord& job) {
  if (!job.restores() || job.cancelling || job.discarding) return false;
  // Nor may it take the space or the quota that others need. A standby stays, because its group relies on it.
  const auto* restore = job.as<RestoreRequest>();
  if (restore != nullptr && !restore->target.directory.empty()) return false;
  if (restore != nullptr && !restore->standby && job.error == Errc::no_space && job.applied.empty()) return false;
  const bool refused =
      job.error == Errc::invalid_argument || job.error == Errc::already_exists || job.error == Errc::not_found;
  return !refused || !job.applied.empty() || !job.items.empty();
}

Result<void> validate_job_request(const JobRequest& request) {
  const auto invalid = [](const char* message) { return Error(Errc::invalid_argument, message); };
  const auto* backup = std::get_if<BackupRequest>(&request.what);
  const auto* restore = std::get_if<RestoreRequest>(&request.what);
  const auto* prune = std::get_if<PruneRequest>(&request.what);
  const bool standby = restore != nullptr && restore->standby;
  if (request.as_of_unix_ns != 0 && (backup != nullptr || prune != nullptr || standby)) {
    return invalid("an earlier state of a remote can only be restored or verified");
  }
  if (backup != nullptr && backup->group && !backup->snapshot.empty()) {
    return invalid("a group needs new snapshots: leave out the snapshot or the group");
  }
  if (restore != nullptr && restore->target.name.empty())
    return invalid("name the volume or file system to restore to");
  if (standby && !(restore->target.paths.empty() && restore->target.directory.empty())) {
    return invalid("a standby is a whole volume or file system: leave out the paths and the directory");
  }
  if (prune != nullptr && !prune->backup.empty() && !prune->foreign_chain.empty()) {
    return invalid("name either a backup or a foreign chain");
  }
  return JobQueue::check_size(request);
}

void report_job_to_remote_check(ManagerState& state, const JobRecord& job, std::vector<kv::Mutation>& batch) {
  if (job.request.remote.empty()) return;
  if (job.state == JobState::cancelled) {
    // Its last manifest may have arrived without a response.
    if (job.as<BackupRequest>() != nullptr) state.remote_checks[job.request.remote].requested = true;
    return;
  }
  RemoteCheck& check = state.remote_checks[job.request.remote];
  // A successful job may have removed the cause.
  if (job.state == JobState::failed || !check.error.empty()) check.requested = true;
  // A restore may prefer another chain to the backup of an old snapshot.
  if (const auto* backup = job.as<BackupRequest>(); backup != nullptr && !backup->snapshot.empty())
    check.requested = true;
  const bool verifies = job.as<VerifyRequest>() != nullptr;
  if (job.state != JobState::failed || (!verifies && job.as<BackupRequest>() == nullptr)) return;
  const bool bad_request = job.error == Errc::not_found || (verifies && job.error == Errc::invalid_argument);
  const bool schedule_warns = job.automatic && !job.schedule.empty();
  if (bad_request || schedule_warns) return;
  batch.push_back(check.set_error(job.request.remote, job.error_message));
  ++check.failed_jobs;
}

Job job_view(const JobRecord& record) {
  Job job = static_cast<const Job&>(record);
  if (!record.finished()) job.items = bounded_job_items(record.items);
  return job;
}

}  // namespace

JobQueue::JobQueue(ManagerState& state, Scope& scope)
    : state_(state), scope_(scope), slots_(state.loop, state.tuning.concurrent_jobs), schedule_locks_(state.loop) {}

void JobQueue::resume() {
  const std::vector<JobRecord*> jobs = newest_first();
  if (!jobs.empty()) last_number_ = jobs.front()->number;
  for (JobRecord* job : std::views::reverse(jobs)) {
    if (!job->finished()) scope_.spawn(&JobQueue::run, this, job);
  }
}

Result<void> JobQueue::check_size(const JobRequest& request) {
  if (encode_manager_record(request).size() <= 128 * kKiB) return {};
  return Error(Errc::too_large, "the names exceed 128 KiB: select by label or by directory");
}

Task<Result<Job>> JobQueue::submit(JobRequest request) {
  CO_TRY(validate_job_request(request));
  CO_TRY(co_await find_backup_remote(state_.context, request.remote, state_.store.token()));
  JobRecord job;
  job.request = request;
  if (const auto* backup = job.as<BackupRequest>()) {
    SnapshotSet selected(state_, state_.store.token());
    co_await selected.select(backup->selection);
    if (auto status = selected.status(); status.code() == Errc::not_found) co_return std::move(status).error();
    job.snapshot = backup->snapshot;
  }
  if (job.restores()) {
    const std::string wanted = encode_manager_record(request);
    JobRecord* resumable = nullptr;
    for (auto& [id, old] : state_.jobs) {
      if (old.cancelling || old.discarding || encode_manager_record(old.request) != wanted) continue;
      if (!old.finished()) co_return job_view(old);
      if (old.staged && resumable == nullptr) resumable = &old;
    }
    CO_TRY(check_only_cluster_restore(state_, job));
    if (resumable != nullptr) co_return co_await start(*resumable);
  }
  co_return co_await add(std::move(job));
}

Task<Result<Job>> JobQueue::add(JobRecord job) {
  if (!job.automatic && state_.jobs.size() >= kMaxOpenJobs + kJobHistory) {
    co_return Error(Errc::busy, "too many jobs are unfinished: wait, or cancel some that cairn backup jobs shows");
  }
  const Id128 id = job.id = Id128::random(state_.context.environment.secrets);
  job.created_unix_ns = state_.now_unix_ns();
  if (job.as<BackupRequest>() != nullptr && job.snapshot.empty())
    job.snapshot = "backup-" + id.to_string().substr(0, 8);
  co_return co_await start(state_.jobs.emplace(id, std::move(job)).first->second);
}

Task<Result<Job>> JobQueue::add_scheduled(JobRecord job) {
  for (auto& [id, old] : state_.jobs) {
    if (old.schedule != job.schedule || !old.automatic || old.cancelling || old.state != JobState::queued) continue;
    old.request = job.request;
    old.snapshot = job.snapshot;
    old.schedule_revision = job.schedule_revision;
    old.snapshot_epoch = job.snapshot_epoch;
    old.snapshot_error = job.snapshot_error;
    Job view = job_view(old);
    CO_TRY(co_await state_.store.save(old));
    co_return view;
  }
  co_return co_await add(std::move(job));
}

Task<Result<Job>> JobQueue::start(JobRecord& job) {
  job.number = ++last_number_;
  job.state = JobState::queued;
  job.finished_unix_ns = 0;
  job.error = job.cancelling ? Errc::cancelled : Errc::ok;
  job.error_message.clear();
  Job view = job_view(job);
  scope_.spawn(&JobQueue::run, this, &job);
  CO_TRY(co_await state_.store.save(job));
  co_return view;
}

Task<Result<Job>> JobQueue::cancel(Id128 id) {
  CO_TRY(JobRecord* const job, find(id));
  if (job->state == JobState::cancelled && !job->staged) co_return job_view(*job);
  if (job->finished() && !job->staged) {
    co_return Error(Errc::condition_failed, fmt::format("job {} has already finished", id.to_string()));
  }
  job->cancelling = true;
  if (job->finished()) co_return co_await start(*job);
  JobRun& running = *runs_.at(id);
  running.cancel();
  CO_TRY(co_await running.save());
  co_return get(id);
}

Task<Result<Job>> JobQueue::promote(Id128 id) {
  CO_TRY(JobRecord* const job, find(id));
  const auto* request = job->as<RestoreRequest>();
  if (request == nullptr || !request->standby) {
    co_return Error(Errc::invalid_argument, fmt::format("job {} is not a standby", id.to_string()));
  }
  if (job->state == JobState::done) co_return job_view(*job);
  if (job->cancelling || job->discarding || (job->finished() && !job->staged)) {
    co_return Error(Errc::condition_failed, fmt::format("standby {} has no copy: restore again", id.to_string()));
  }
  job->promoting = true;
  if (job->finished()) co_return co_await start(*job);
  if (job->state == JobState::standby) job->state = JobState::running;
  JobRun& running = *runs_.at(id);
  running.wake();
  CO_TRY(co_await running.save());
  co_return get(id);
}

Task<void> JobQueue::run(JobRecord* job) {
  JobRun running(state_, *job, slots_);
  ASSERT(!runs_.contains(job->id));
  runs_[job->id] = &running;
  co_await state_.loop.yield();  // the caller queues its write first
  if (!job->discarding) {
    const Result<void> result = co_await attempt_with_retries(running);
    if (const auto* verify = job->as<VerifyRequest>(); verify != nullptr && !result && job->request.as_of_unix_ns == 0)
      record_unfinished_verification(state_, running.remote, verify->backup, result.error());
    (void)co_await save_damage(state_);  // A failure ends the term, and the next one repeats the job.
    job->error = result.code();
    job->error_message = result ? "" : job_error_text(result.error());
  }
  if (state_.still_leads() && job->staged && !job_keeps_staged_copy(*job)) {
    if (const auto cleaned = co_await clean_up(running); !cleaned && !state_.store.ended()) {
      job->cancelling = false;
      job->error_message =
          fmt::format("{}{}its temporary data remains ({}): run cairn backup cancel {}", job->error_message,
                      job->error_message.empty() ? "" : "; ", job_error_text(cleaned.error()), job->id.to_string());
      if (job->error == Errc::ok) job->error = cleaned.code();
    }
  }
  count(running);
  runs_.erase(job->id);
  if (state_.still_leads()) (void)co_await state_.store.write(finish(*job));
}

Task<Result<void>> JobQueue::attempt_with_retries(JobRun& run) {
  const JobRecord& job = run.job;
  if (run.token().cancelled()) co_return Error(Errc::cancelled);
  NamedLocks::Guard turn;
  if (!job.schedule.empty()) {
    CO_TRY(turn, co_await schedule_locks_.take(job.schedule, run.token()));
  }
  const Tuning& tuning = state_.tuning;
  Time give_up_at;
  // Only backups and restores have checkpoints. The others start over, and reading the same again is no progress.
  const bool starts_over = job.as<BackupRequest>() == nullptr && !job.restores();
  uint64_t repeated_bytes = 0;
  for (int retries = 0;; ++retries) {
    const uint64_t transferred_bytes = job.progress.transferred_bytes;
    auto result = co_await std::visit([&run](const auto& request) { return run_job(run, request); }, job.request.what);
    if (!job_may_retry(result.code()) || !state_.still_leads()) co_return result;
    // A remote that is down from the start is reported at once.
    if (run.unreachable && job.attempts == 1) co_return result;
    const uint64_t moved_bytes = job.progress.transferred_bytes - transferred_bytes;
    const bool progressed = moved_bytes >= repeated_bytes + tuning.checkpoint_bytes;
    if (starts_over) repeated_bytes = std::max(repeated_bytes, moved_bytes);
    if (retries == 0 || progressed) give_up_at = state_.loop.now() + tuning.retry_timeout;
    const Time next = state_.loop.now() + tuning.tick * (int64_t{1} << std::min(retries, 4));
    if (next > give_up_at || retries == kJobRetries) co_return result;
    run.job.progress.phase = "retrying after an error: " + job_error_text(result.error());
    CO_TRY(co_await state_.loop.sleep_until(next, run.token()));
  }
}

Task<Result<void>> JobQueue::clean_up(JobRun& run) {
  run.job.discarding = true;
  run.job.progress.phase = "removing temporary data";
  CO_TRY(co_await run.save());
  const auto discard = run.job.restores() ? &discard_restore_job : &discard_backup_job;
  const Duration tick = state_.tuning.tick;
  int retries = 0;
  CO_TRY(co_await retry(
      state_.loop, {tick, tick * (int64_t{1} << kJobCleanupRetries)}, Time::never(), state_.store.token(),
      [&] { return discard(run); }, [&](Errc) { return retries++ < kJobCleanupRetries; }));
  run.job.staged = false;
  co_return Result<void>();
}

std::vector<kv::Mutation> JobQueue::finish(JobRecord& job) {
  const char* type = kJobTypes[job.request.what.index()];
  if (job.error == Errc::ok) {
    job.state = JobState::done;
    ++counters_.finished[{type, "done"}];
  } else if (job.cancelling) {
    job.state = JobState::cancelled;
    job.error = Errc::ok;
    job.error_message.clear();
    ++counters_.finished[{type, "cancelled"}];
  } else {
    job.state = JobState::failed;
    ++counters_.finished[{type, "failed"}];
    LOG(warn, "{} job {} failed: {}", type, job.id.to_string(), job.error_message);
  }
  job.promoting = false;
  job.progress.phase.clear();
  job.finished_unix_ns = state_.now_unix_ns();
  job.items = bounded_job_items(job.items);
  state_.protection_changed = true;

  std::vector<kv::Mutation> batch{FencedStore::put(job)};
  if (!job.staged) batch.push_back(FencedStore::erase(job.checkpoint_key()));
  update_schedule(job, batch);
  report_job_to_remote_check(state_, job, batch);

  // By their end, so that whoever waits for a long job still sees its result.
  std::vector<JobRecord*> history = newest_first();
  std::erase_if(history, [&](const JobRecord* old) { return old == &job || !old->finished() || old->staged; });
  std::ranges::sort(history, std::greater(),
                    [](const JobRecord* old) { return std::pair(old->finished_unix_ns, old->number); });
  for (size_t i = kJobHistory - 1; i < history.size(); ++i) {
    // The promotion of the rest of its group needs its instant.
    const auto needs_it = [&](const auto& entry) {
      return entry.second.staged && is_standby_peer(entry.second, *history[i]);
    };
    if (history[i]->publishing && std::ranges::any_of(state_.jobs, needs_it)) continue;
    const Id128 id = history[i]->id;
    batch.push_back(FencedStore::erase(history[i]->key()));
    state_.jobs.erase(id);
  }
  return batch;
}

void JobQueue::update_schedule(const JobRecord& job, std::vector<kv::Mutation>& batch) {
  ScheduleRecord* record = state_.find_schedule(job.schedule);
  if (record == nullptr || record->schedule.remote != job.request.remote) return;
  if (!record->has_had(job.schedule_revision)) return;
  if (!job.automatic) record->has_manual_run = true;
  if (job.state == JobState::cancelled) return batch.push_back(FencedStore::put(*record));
  (job.request.remote.empty() ? record->snapshot_error : record->backup_error) = job.error_message;
  if (!job.automatic) record->last_run_unix_ns = std::max(record->last_run_unix_ns, job.created_unix_ns);
  if (job.state == JobState::done) {
    record->last_success_unix_ns = job.finished_unix_ns;
    if (!job.automatic) record->snapshot_error.clear();
  }
  batch.push_back(FencedStore::put(*record));
}

Result<JobRecord*> JobQueue::find(Id128 id) {
  if (state_.store.ended()) return FencedStore::not_leading();
  if (const auto found = state_.jobs.find(id); found != state_.jobs.end()) return &found->second;
  return Error(Errc::not_found, fmt::format("there is no job {}; cairn backup jobs shows them", id.to_string()));
}

Result<Job> JobQueue::get(Id128 id) {
  TRY(const JobRecord* const job, find(id));
  return job_view(*job);
}

std::vector<JobRecord*> JobQueue::newest_first() {
  std::vector<JobRecord*> jobs;
  jobs.reserve(state_.jobs.size());
  for (auto& [id, job] : state_.jobs) jobs.push_back(&job);
  std::ranges::sort(jobs, std::greater(), &JobRecord::number);
  return jobs;
}

std::vector<Job> JobQueue::list() {
  std::vector<Job> jobs;
  jobs.reserve(state_.jobs.size());
  for (const JobRecord* job : newest_first()) jobs.push_back(job_view(*job));
  return jobs;
}

void JobQueue::count(JobRun& run) {
  const Progress& now = run.job.progress;
  const Progress before = std::exchange(run.counted, now);
  counters_.read_bytes += now.read_bytes - before.read_bytes;
  if (run.job.request.remote.empty()) return;
  counters_.transferred_bytes[run.job.request.remote] += now.transferred_bytes - before.transferred_bytes;
}

const JobQueue::Counters& JobQueue::counters() {
  for (const auto& [id, running] : runs_) count(*running);
  // Prometheus sees the first failure as an increase only if the series was 0 before.
  for (const char* type : kJobTypes) counters_.finished.try_emplace({type, "failed"}, 0);
  return counters_;
}

}  // namespace cairn::backup
