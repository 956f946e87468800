// Monitor: finds a client's session, and ends it when the client has restarted.
//
// Only a message that names the client ends it: SM_NOTIFY, or a LOCK with a new NSM state number when the client's
// lockd has a new port too. The response to a poll may come from a NAT router or from the address's next owner. In
// doubt the locks stay: an administrator can free a dead lock, but nothing tells a client that it has lost a live one.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "base/alarms.h"
#include "base/metrics.h"
#include "file/monitored/host_store.h"
#include "gateway/nfs/nlm/callbacks.h"
#include "gateway/nfs/nlm/shared_entries.h"
#include "reactor/scope.h"

namespace cairn::nfs::nlm {

// Which signs of a restart free locks.
enum class ReleasePolicy : uint8_t {
  restart,  // the client's notice or its LOCK
  manual,   // none
};

class Monitor {
 public:
  using CallContext = client::CallContext;

  // A session without locks ends after `idle_time`.
  Monitor(file::FileClient& files, Callbacks& callbacks, Registry& registry, Alarms& alarms, Duration idle_time,
          ReleasePolicy policy);

  // `host`: as a request describes it. Zero: it has no session, and `begins` is not set.
  Task<file::FsResult<Id128>> session_of(file::MonitoredHost host, Route route, bool begins, CallContext context);
  // After the leader has said that the host's session has ended.
  Task<file::FsResult<void>> forget(std::string key, CallContext context);
  // For SM_NOTIFY, and without a state for FREE_ALL. A client speaks only for its own address.
  Task<file::FsResult<void>> note_restart(Route route, std::string name, std::optional<uint32_t> state,
                                          CallContext context);

  // On one reactor of a node: regularly asks the clients of this machine's addresses.
  void start_polling() { scope_.spawn(&Monitor::poll_regularly, this); }
  Task<void> stop() { return scope_.close(); }

 private:
  // A recent LOCK for which the client's daemons were looked up.
  struct CheckedLock {
    std::optional<uint16_t> peer_port;  // none: it is deferred until statd responds, or until `expires`
    uint32_t state = 0;
    Time expires;
  };

  // Records the client's daemons before a LOCK with `state` joins the session. False: that is of an earlier boot.
  Task<file::FsResult<bool>> admit_lock(file::MonitoredHost host, uint32_t state, Route route, CallContext context);
  Task<file::FsResult<std::optional<file::MonitoredHost>>> find(std::string key, CallContext context);
  Task<file::FsResult<void>> release(file::MonitoredHost host, CallContext context);
  void warn_of_unconfirmed_restart(const file::MonitoredHost& host);
  Task<void> poll_regularly();
  Task<void> poll(file::MonitoredHost host, Semaphore* slots);

  Loop& loop_;
  client::Client& client_;
  file::HostStore store_;
  Callbacks& callbacks_;
  Alarms& alarms_;
  Time warn_until_{};
  const Duration idle_time_;
  const ReleasePolicy policy_;
  Counter& restarts_;
  // By key. Invariant: an entry is outdated only if its session has ended, which the leader reports.
  std::map<std::string, file::MonitoredHost> cache_;
  std::map<Id128, CheckedLock> checked_locks_;  // by session
  SharedEntries<Semaphore> turns_;              // by key, so that a client's first requests begin one session
  Semaphore notices_;                           // Any address may send one.
  Scope scope_;
};

}  // namespace cairn::nfs::nlm
