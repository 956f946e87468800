#include "gateway/nfs/nlm/monitor.h"

#include <algorithm>
#include <cctype>
#include <string_view>
#include <utility>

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

// A client's statd and its lock manager may differ in whether they append the domain.
bool is_same_host_name(std::string_view one, std::string_view other) {
  if (one.size() > other.size()) std::swap(one, other);
  if (!one.contains('.')) other = other.substr(0, other.find('.'));
  return std::ranges::equal(one, other,
                            [](unsigned char a, unsigned char b) { return std::tolower(a) == std::tolower(b); });
}

}  // namespace

Monitor::Monitor(file::FileClient& files, Callbacks& callbacks, Registry& registry, Duration idle_time)
    : loop_(files.loop()),
      store_(files),
      callbacks_(callbacks),
      idle_time_(idle_time),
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
    if (host.state == 0 || known->state == 0 || host.state == known->state) co_return known->session;
    // Linux sends one number for all its network namespaces, so a container's statd can change it without a restart.
    const Result<uint32_t> reported = co_await callbacks_.ask_state(route, context.cancel);
    if (reported && *reported == known->state) co_return known->session;
    if (context.cancel.cancelled()) co_return file::Status::unavailable;
    // A lost datagram must not free the locks of a client whose statd is known to respond.
    CO_TRY(const std::optional<MonitoredHost> stored, co_await store_.find(key, context));
    if (!reported && stored && stored->session == known->session && stored->state_confirmed)
      co_return file::Status::unavailable;
    CO_TRY(co_await release(*known, context));
  }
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

Task<FsResult<void>> Monitor::note_restart(Address peer, std::string name, std::optional<uint32_t> state,
                                           CallContext context) {
  if (!notices_.try_take()) co_return file::Status::unavailable;
  const Turn turn(notices_);
  CO_TRY(const auto hosts, co_await store_.list(file::host_text(peer), context));
  for (const MonitoredHost& host : hosts) {
    // Otherwise any user of the client could free the locks of its kernel.
    if (host.privileged && peer.port() >= kFirstUnprivilegedPort) continue;
    if (host.state == state || !is_same_host_name(host.name, name)) continue;
    // The notice may be late, or forged.
    if (const Result<Address> local = Address::parse(host.server, 0); local && host.state_confirmed) {
      const Result<uint32_t> reported = co_await callbacks_.ask_state({*local, peer}, context.cancel);
      if (reported && *reported == host.state) continue;
    }
    CO_TRY(co_await release(host, context));
  }
  co_return FsResult<void>();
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
  const Result<uint32_t> state = co_await callbacks_.ask_state({*local, *peer}, context.cancel);
  if (!state) co_return;
  // Behind NAT, the statd at the client's address is another machine's.
  if (*state == host.state && !host.state_confirmed) (void)co_await store_.confirm_state(host, context);
  if (*state != host.state && host.state_confirmed) (void)co_await release(host, context);
}

Task<void> Monitor::poll_regularly() {
  Semaphore slots(loop_, kPollsAtOnce);
  Scope polls(loop_);
  while (co_await loop_.sleep(Duration{idle_time_.ns / kPollsPerIdleTime}, scope_.token())) {
    const auto hosts = co_await store_.list("", {loop_.now() + kPollTime, scope_.token()});
    if (!hosts) continue;
    for (const MonitoredHost& host : *hosts) {
      if (co_await slots.take(1, scope_.token())) polls.spawn(&Monitor::poll, this, host, &slots);
    }
    co_await polls.join();
  }
}

}  // namespace cairn::nfs::nlm
