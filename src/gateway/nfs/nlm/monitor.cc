#include "gateway/nfs/nlm/monitor.h"

#include <fmt/core.h>

#include <algorithm>
#include <cctype>
#include <string_view>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "base/printable.h"
#include "file/floating/address_store.h"
#include "gateway/nfs/fence.h"
#include "reactor/turn.h"

namespace cairn::nfs::nlm {
namespace {

using file::FsResult;
using file::MonitoredHost;

constexpr size_t kMaxCachedHosts = 4096;
// A client chooses its name, and must not take all sessions with many.
constexpr ptrdiff_t kMaxNamesOfAddress = 64;
constexpr uint64_t kNoticesAtOnce = 32;
constexpr uint64_t kPollsAtOnce = 32;
constexpr int64_t kPollsPerIdleTime = 6;
constexpr Duration kPollTime = seconds(10);
constexpr Duration kShortestReboot = seconds(1);
constexpr const char* kUnconfirmedRestart = health_code::kNlmUnconfirmedRestart;
constexpr uint32_t kStateStep = 2;  // of a boot: odd numbers mean that the host is up

// A client's statd and its lock manager may differ in whether they append the domain.
bool is_same_host_name(std::string_view one, std::string_view other) {
  if (one.size() > other.size()) std::swap(one, other);
  if (!one.contains('.')) other = other.substr(0, other.find('.'));
  return std::ranges::equal(one, other,
                            [](unsigned char a, unsigned char b) { return std::tolower(a) == std::tolower(b); });
}

// The client's number at the session's latest LOCK.
uint32_t latest_state(const BootRecord& boot, const MonitoredHost& host) {
  const uint32_t recorded = boot.at_last_lock(host.session).value_or(DaemonStatus()).state;
  return recorded != 0 ? recorded : host.state;
}

bool knows_daemons(const BootRecord& boot, const MonitoredHost& host) {
  return boot.at_last_lock(host.session).value_or(DaemonStatus()).statd_port != 0;
}

// The session has outlived the notice of the boot with this state, and so counts as of that boot.
bool was_notified(const BootRecord& boot, const MonitoredHost& host, uint32_t state) {
  const BootRecord::Notice& notice = host.privileged ? boot.privileged_notice : boot.notice;
  return notice.state == state && state == latest_state(boot, host) + kStateStep &&
         is_same_host_name(notice.name, host.name);
}

// lockd keeps its port while it has locks. Neither sign suffices alone: a restart of statd can change the number, and
// behind NAT the ports are those of another machine.
bool has_rebooted(const BootRecord& boot, const MonitoredHost& host, const DaemonStatus& now) {
  const DaemonStatus then = boot.at_last_lock(host.session).value_or(DaemonStatus());
  return then.state < now.state && then.lockd_port != 0 && now.lockd_port != 0 && then.lockd_port != now.lockd_port;
}

// Whether the session may have a lock of the boot that a notice announces. sm-notify retries for minutes.
bool may_have_live_locks(const BootRecord& boot, const MonitoredHost& host, const DaemonStatus& now) {
  if (host.state == now.state && boot.has_stayed_up(now)) return true;
  if (now.lockd_port == 0) return false;
  const DaemonStatus then = boot.at_last_lock(host.session).value_or(DaemonStatus());
  // A port that has moved is random, and would have moved again with a reboot. So only statd has restarted.
  if (then.lockd_port == now.lockd_port && boot.lockd_moved_in == then.state && now.state <= then.state + kStateStep)
    return true;
  if (then.statd_port != 0) return then == now;
  return latest_state(boot, host) == now.state;
}

bool may_have_rebooted(const std::optional<DaemonStatus>& then, const DaemonStatus& now) {
  if (!then || then->statd_port == 0) return false;
  return then->state != now.state ||
         (then->lockd_port != 0 && now.lockd_port != 0 && then->lockd_port != now.lockd_port);
}

void warn_of_kept_locks(const MonitoredHost& host) {
  LOG(warn,
      "nfs: client {} ({}) may have restarted, but keeps its locks, which may still be in use. To free them, stop its "
      "applications and run 'cairn fs nlm release'",
      host.address, printable(host.name));
}

}  // namespace

Monitor::Monitor(file::FileClient& files, Callbacks& callbacks, Registry& registry, Alarms& alarms, Duration idle_time,
                 ReleasePolicy policy)
    : loop_(files.loop()),
      client_(files.client()),
      store_(files),
      callbacks_(callbacks),
      alarms_(alarms),
      idle_time_(idle_time),
      policy_(policy),
      restarts_(
          registry.counter("nlm_client_restarts_total", "Times that a restarted NFSv3 client's locks were freed")),
      notices_(loop_, kNoticesAtOnce),
      scope_(loop_) {}

Task<FsResult<std::optional<MonitoredHost>>> Monitor::find(std::string key, CallContext context) {
  if (const auto cached = cache_.find(key); cached != cache_.end()) co_return std::optional(cached->second);
  CO_TRY(std::optional<MonitoredHost> stored, co_await store_.find(key, context));
  if (cache_.size() >= kMaxCachedHosts) cache_.clear();
  if (stored) cache_[key] = *stored;
  co_return stored;
}

Task<FsResult<Id128>> Monitor::session_of(MonitoredHost host, Route route, bool begins, CallContext context) {
  const std::string key = host.key();
  const std::shared_ptr<Semaphore> queue = turns_.find_or_add(key, loop_, uint64_t{1});
  if (!co_await queue->take(1, context.cancel)) co_return file::Status::unavailable;
  const Turn turn(*queue);
  for (;;) {
    CO_TRY(const std::optional<MonitoredHost> known, co_await find(key, context));
    if (!known) {
      if (!begins) co_return Id128();
      CO_TRY(const auto neighbours, co_await store_.list(host.address, context));
      if (std::ranges::count(neighbours, host.file_system, &MonitoredHost::file_system) >= kMaxNamesOfAddress)
        co_return file::Status::no_space;
      CO_TRY(co_await store_.add(host, idle_time_, context));
      continue;
    }
    if (!begins) co_return known->session;
    CO_TRY(const bool runs_on, co_await admit_lock(*known, host.state, route, context));
    if (runs_on) co_return known->session;
    CO_TRY(co_await release(*known, context));
  }
}

Task<FsResult<bool>> Monitor::admit_lock(MonitoredHost host, uint32_t state, Route route, CallContext context) {
  const Time began = loop_.now();
  if (const auto last = checked_locks_.find(host.session); last != checked_locks_.end()) {
    const CheckedLock& checked = last->second;
    if (checked.peer_port == route.peer.port() && checked.state == state && began < checked.expires) co_return true;
  }
  CO_TRY(const std::optional<BootRecord> boot, co_await load_boot_record(client_, host.address, context));
  const std::optional<DaemonStatus> before = boot ? boot->at_last_lock(host.session) : std::nullopt;
  // A client behind a firewall waits for the timeout only once. The polls go on asking.
  const bool is_silent = before ? before->statd_port == 0 : boot && boot->last.state == 0;
  std::optional<DaemonStatus> status;
  if (!is_silent) {
    if (const auto reported = co_await callbacks_.ask_status(route, context.cancel)) status = *reported;
    // Once this LOCK has joined the session, the locks of an earlier boot could no longer be freed.
    if (!status && before && state != before->state && state != host.state) {
      CheckedLock& first = checked_locks_[host.session];
      if (first.peer_port || first.state != state) first = {std::nullopt, state, began + idle_time_};
      if (began < first.expires) co_return file::Status::unavailable;
      LOG(warn,
          "nfs: client {} ({}) may have restarted, but its statd does not respond; it can lock again, and keeps its "
          "earlier locks. To free them, stop its applications and run 'cairn fs nlm release'",
          host.address, printable(host.name));
    }
  }
  if (policy_ != ReleasePolicy::manual && boot && status && status->state == state &&
      has_rebooted(*boot, host, *status))
    co_return false;
  // The kernel's number may differ from statd's: it lags behind a restart of statd, and all containers share it.
  const bool is_same_lockd = status && before && before->lockd_port != 0 && before->lockd_port == status->lockd_port;
  const DaemonStatus own = status && (status->state == state || is_same_lockd) ? *status : DaemonStatus{.state = state};
  if (own != before) {
    CO_TRY(const auto hosts, co_await store_.list(host.address, context));
    const auto note = [&](BootRecord& record) {
      // An entry that has appeared since the first read may be newer than the list.
      std::erase_if(record.last_locks, [&](const BootRecord::LastLock& entry) {
        return boot && boot->at_last_lock(entry.session) &&
               std::ranges::count(hosts, entry.session, &MonitoredHost::session) == 0;
      });
      if (status) record.observe(*status);
      record.note_lock(host.session, own);
    };
    CO_TRY(co_await update_boot_record(client_, host.address, note, context));
    if (status && may_have_rebooted(before, own)) warn_of_kept_locks(host);
  }
  if (checked_locks_.size() >= kMaxCachedHosts) checked_locks_.clear();
  checked_locks_[host.session] = {route.peer.port(), state, began + kShortestReboot};
  co_return true;
}

Task<FsResult<void>> Monitor::forget(std::string key, CallContext context) {
  if (const auto cached = cache_.extract(key)) CO_TRY(co_await store_.remove_if_ended(cached.mapped(), context));
  co_return FsResult<void>();
}

Task<FsResult<void>> Monitor::release(MonitoredHost host, CallContext context) {
  cache_.erase(host.key());
  CO_TRY(const bool has_ended, co_await store_.remove_if_ended(host, context));
  if (has_ended) co_return FsResult<void>();
  CO_TRY(co_await store_.release(host, context));
  restarts_.add();
  LOG(info, "nfs: client {} ({}) has restarted; freed its locks", host.address, printable(host.name));
  co_return FsResult<void>();
}

Task<FsResult<void>> Monitor::note_restart(Route route, std::string name, std::optional<uint32_t> state,
                                           CallContext context) {
  if (!notices_.try_take()) co_return file::Status::unavailable;
  const Turn turn(notices_);
  const std::string address = file::host_text(route.peer);
  const bool privileged = route.peer.port() < kFirstUnprivilegedPort;
  CO_TRY(const auto hosts, co_await store_.list(address, context));
  CO_TRY(std::optional<BootRecord> boot, co_await load_boot_record(client_, address, context));
  // The source may be forged, so only an address that has used locks is called or recorded.
  if (hosts.empty() && !boot) co_return FsResult<void>();
  const Result<DaemonStatus> reported = co_await callbacks_.ask_status(route, context.cancel);
  CO_TRY(boot, co_await load_boot_record(client_, address, context));  // A LOCK may have come meanwhile.
  // Otherwise the notice is late, or forged. statd is one step behind if it has started before sm-notify.
  const bool is_current = !reported || state == reported->state || state == reported->state + kStateStep;
  for (const MonitoredHost& host : hosts) {
    // Otherwise any user of the client could free the locks of its kernel.
    if (host.privileged && !privileged) continue;
    if (host.state == state || !is_same_host_name(host.name, name)) continue;
    // sm-notify repeats its notice.
    if (boot && latest_state(*boot, host) == state) continue;
    const bool has_own_statd = host.state_confirmed || (boot && knows_daemons(*boot, host));
    if (state && boot && (reported || has_own_statd) && was_notified(*boot, host, *state)) continue;
    // Only statd can tell whether the notice is late. sm-notify repeats one that gets no response.
    if (state && has_own_statd && reported.code() == Errc::timed_out) co_return file::Status::unavailable;
    if (state && reported && may_have_live_locks(boot.value_or(BootRecord()), host, *reported)) {
      if (is_current) warn_of_kept_locks(host);
      continue;
    }
    if (!is_current && host.state_confirmed && !(boot && has_rebooted(*boot, host, *reported))) continue;
    if (policy_ == ReleasePolicy::manual) {
      LOG(warn,
          "nfs: client {} ({}) reports a restart, and keeps its locks. To free them, stop its applications and run "
          "'cairn fs nlm release'",
          host.address, printable(host.name));
      continue;
    }
    CO_TRY(co_await release(host, context));
  }
  if (!state || !is_current) co_return FsResult<void>();
  const auto remember = [&](BootRecord& record) {
    // Otherwise the ports of the last boot would make a restart of statd look like another one.
    if (reported) record.observe(*reported);
    record.notice = {name, *state};
    if (privileged) record.privileged_notice = record.notice;
  };
  CO_TRY(co_await update_boot_record(client_, address, remember, context));
  co_return FsResult<void>();
}

void Monitor::warn_of_unconfirmed_restart(const MonitoredHost& host) {
  warn_until_ = loop_.now() + idle_time_;
  alarms_.raise(
      kUnconfirmedRestart,
      {.code = kUnconfirmedRestart,
       .what = fmt::format("the machine at {} has restarted, but NFSv3 client {} has not reported that, and keeps its "
                           "locks",
                           host.address, printable(host.name)),
       .danger = "if the client has rebooted, other clients wait for locks that nobody uses",
       .cure = fmt::format("unless the client still runs, behind NAT or at another address: cairn fs nlm release "
                           "FILE_SYSTEM {}",
                           host.address)});
}

// What fails is tried again in the next round.
Task<void> Monitor::poll(MonitoredHost host, Semaphore* slots) {
  const Turn turn(*slots);
  const Result<Address> local = Address::parse(host.server, 0);
  const Result<Address> peer = Address::parse(host.address, 0);
  if (!local || !peer || has_left(*local)) co_return;
  const CallContext context{loop_.now() + kPollTime, scope_.token()};
  const FsResult<bool> has_ended = co_await store_.remove_if_ended(host, context);
  if (!has_ended || *has_ended || host.state == 0) co_return;
  const auto stored = co_await load_boot_record(client_, host.address, context);
  if (!stored) co_return;
  const std::optional<DaemonStatus> before = stored->value_or(BootRecord()).at_last_lock(host.session);
  const Result<DaemonStatus> status = co_await callbacks_.ask_status({*local, *peer}, context.cancel);
  if (!status) co_return;
  const auto observe = [&](BootRecord& record) {
    record.observe(*status);
    // Behind NAT, the statd at the client's address is another machine's, and has its own number.
    if (!knows_daemons(record, host) && status->state == latest_state(record, host))
      record.note_lock(host.session, *status);
  };
  const FsResult<BootRecord> boot = co_await update_boot_record(client_, host.address, observe, context);
  if (!boot) co_return;
  const bool has_changed = *stored && (*stored)->last != *status;
  if (has_changed && may_have_rebooted(before, *status)) warn_of_kept_locks(host);
  // A LOCK that has come meanwhile may be newer than the status.
  if (before && boot->at_last_lock(host.session) == before && has_rebooted(*boot, host, *status)) {
    warn_of_unconfirmed_restart(host);
  } else if (!host.state_confirmed && knows_daemons(*boot, host)) {
    (void)co_await store_.confirm_state(host, context);
  }
}

Task<void> Monitor::poll_regularly() {
  Semaphore slots(loop_, kPollsAtOnce);
  Scope polls(loop_);
  while (co_await loop_.sleep(Duration{idle_time_.ns / kPollsPerIdleTime}, scope_.token())) {
    if (loop_.now() >= warn_until_) alarms_.clear(kUnconfirmedRestart);
    const auto hosts = co_await store_.list("", {loop_.now() + kPollTime, scope_.token()});
    if (!hosts) continue;
    for (const MonitoredHost& host : *hosts) {
      if (co_await slots.take(1, scope_.token())) polls.spawn(&Monitor::poll, this, host, &slots);
    }
    co_await polls.join();
  }
}

}  // namespace cairn::nfs::nlm
