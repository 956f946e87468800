#include "backup/backup_manager.h"

#include <algorithm>
#include <utility>

#include "backup/jobs/damage.h"
#include "backup/jobs/manager_term.h"
#include "base/health_codes.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::backup {
namespace {

// Opens a term whenever the node leads, and passes the calls to it.
class LeadingBackupManager final : public BackupManager {
 public:
  explicit LeadingBackupManager(Context context)
      : context_(std::move(context)), loop_(context_.environment.loop), wanted_(loop_), scope_(loop_) {}

  void start(Drivers drivers, ClusterRestorer* restorer) override {
    ASSERT(scope_.running() == 0);
    scope_.spawn(&LeadingBackupManager::lead, this, std::move(drivers), restorer);
  }
  Task<void> stop() override {
    scope_.cancel();
    if (term_) term_->state.store.end();
    co_await scope_.join();
  }
  const Environment& environment() const override { return context_.environment; }

  Task<Result<void>> create_schedule(Schedule schedule, CallContext context) override {
    return call<void>(Access::change, context, [=](ManagerTerm& term) { return term.scheduler.create(schedule); });
  }
  Task<Result<void>> update_schedule(Schedule schedule, CallContext context) override {
    return call<void>(Access::change, context, [=](ManagerTerm& term) { return term.scheduler.update(schedule); });
  }
  Task<Result<void>> remove_schedule(std::string name, CallContext context) override {
    return call<void>(Access::change, context, [=](ManagerTerm& term) { return term.scheduler.remove(name); });
  }
  Task<Result<std::vector<ScheduleStatus>>> schedules(CallContext context) override {
    using List = std::vector<ScheduleStatus>;
    return call<List>(Access::read, context, [](ManagerTerm& term) { return ready<List>(term.scheduler.statuses()); });
  }
  Task<Result<Job>> run_schedule(std::string name, CallContext context) override {
    return call<Job>(Access::change, context, [=](ManagerTerm& term) { return term.scheduler.run_now(name); });
  }

  Task<Result<Job>> submit(JobRequest request, CallContext context) override {
    return call<Job>(Access::change, context, [=](ManagerTerm& term) { return term.queue.submit(request); });
  }
  Task<Result<Job>> job(Id128 id, CallContext context) override {
    return call<Job>(Access::read, context, [=](ManagerTerm& term) { return ready<Job>(term.queue.get(id)); });
  }
  Task<Result<std::vector<Job>>> jobs(CallContext context) override {
    using List = std::vector<Job>;
    return call<List>(Access::read, context, [](ManagerTerm& term) { return ready<List>(term.queue.list()); });
  }
  Task<Result<Job>> cancel(Id128 id, CallContext context) override {
    return call<Job>(Access::change, context, [=](ManagerTerm& term) { return term.queue.cancel(id); });
  }
  Task<Result<Job>> promote(Id128 id, CallContext context) override {
    return call<Job>(Access::change, context, [=](ManagerTerm& term) { return term.queue.promote(id); });
  }

  Task<Result<std::unique_ptr<Repository>>> open_repository(std::string remote, Repository::Options options) override {
    CO_TRY(auto found, co_await find_backup_remote(context_, remote, options.cancel));
    options.on_damage = [this, found](const std::string& backup, const Error& cause) {
      if (is_open()) record_damage(term_->state, found, backup, cause);
    };
    co_return co_await open_remote_repository(context_, std::move(found), std::move(options));
  }
  Task<Result<void>> release_remote(std::string remote, CallContext context) override {
    return call<void>(Access::change, context, [=](ManagerTerm& term) { return term.release_remote(remote); });
  }
  void suspect_remote(const std::string& remote) override {
    if (!is_open()) return;
    RemoteCheck& check = term_->state.remote_checks[remote];
    check.is_suspect = true;
    check.next = Time();
    term_->state.protection_changed = true;
  }
  Task<Result<std::vector<Protection>>> protection(CallContext context) override {
    return call<std::vector<Protection>>(Access::read, context, &ManagerTerm::protection);
  }

  std::vector<Alarm> alarms() const override {
    if (!context_.leads()) return {};
    if (is_open()) return term_->monitor.alarms();
    if (loaded_ || !has_records_) return {};
    return {{.code = health_code::kBackupFailed,
             .what = "schedules and backup jobs cannot start: " + job_error_text(loaded_.error()),
             .danger = "no snapshots or backups are made",
             .cure = "solve the problems of group 0 that cairn health shows"}};
  }
  std::string metrics() const override {
    return is_open() && context_.leads() ? term_->monitor.metrics(term_->queue.counters()) : "";
  }

 private:
  enum class Access : uint8_t { read, change };
  static constexpr Duration kOpenTimeout = seconds(5);
  static constexpr Duration kClockVoteTimeout = seconds(4);  // so that calls outlast it

  bool is_open() const { return serving_ && !term_->state.store.ended(); }

  // An election can precede the first ping, and until then a clock that is behind looks right. The wait is limited,
  // because the other nodes may be down.
  bool lacks_clock_votes() const {
    return context_.leads() && context_.lacks_clock_votes && context_.lacks_clock_votes();
  }

  Task<void> lead(Drivers drivers, ClusterRestorer* restorer) {
    while (!scope_.token().cancelled()) {
      (void)co_await poll_until(loop_, {milliseconds(50)}, loop_.now() + kClockVoteTimeout, scope_.token(),
                                [this] { return !lacks_clock_votes(); });
      if (scope_.token().cancelled()) break;
      if (context_.leads()) {
        term_ = std::make_unique<ManagerTerm>(context_, drivers, restorer);
        loaded_ = co_await term_->state.load();
        serving_ = loaded_.has_value();
        if (serving_) co_await term_->run();
        serving_ = false;
        has_records_ = has_records_ || !term_->state.store.empty();
        term_.reset();
      }
      wanted_.reset();
      Deadline pause(loop_, loop_.now() + context_.environment.tuning.tick, scope_.token());
      (void)co_await wanted_.wait(pause.token());
    }
  }

  // A call that arrives just after an election waits for the new term.
  Task<Result<void>> await_term(CallContext context) {
    const Time deadline = std::min(context.deadline, loop_.now() + kOpenTimeout);
    bool serves = false;
    const Result<void> waited = co_await poll_until(loop_, {milliseconds(5)}, deadline, context.cancel, [&] {
      if (!context_.leads() || scope_.token().cancelled()) return true;
      serves = is_open() && term_->state.still_leads();
      if (!serves && loaded_) wanted_.set();
      return serves;
    });
    if (serves || (!waited && loop_.now() < deadline)) co_return waited;
    if (!waited && !loaded_)
      co_return Error(Errc::unavailable, "the backup manager cannot start: " + job_error_text(loaded_.error()));
    co_return FencedStore::not_leading();
  }

  template <typename T>
  Task<Result<T>> call(Access access, CallContext context, std::function<Task<Result<T>>(ManagerTerm&)> step) {
    CO_TRY(co_await await_term(context));
    ManagerTerm& term = *term_;
    CO_TRY(const auto guard, co_await term.enter(access == Access::change));
    if (access == Access::change) CO_TRY(co_await term.state.store.confirm());
    Result<T> result = co_await step(term);
    // Memory can be ahead of the store, or behind a later leader.
    if (access == Access::read) CO_TRY(co_await term.state.store.confirm());
    if (access == Access::change) term.state.protection_changed = true;
    if (result.code() == Errc::cancelled) co_return FencedStore::not_leading();
    co_return result;
  }

  template <typename T>
  static Task<Result<T>> ready(Result<T> result) {
    co_return result;
  }

  const Context context_;
  Loop& loop_;
  std::unique_ptr<ManagerTerm> term_;
  Result<void> loaded_;  // of the last term
  bool serving_ = false;
  bool has_records_ = false;
  Event wanted_;
  Scope scope_;
};

}  // namespace

std::unique_ptr<BackupManager> BackupManager::create(Context context) {
  return std::make_unique<LeadingBackupManager>(std::move(context));
}

}  // namespace cairn::backup
