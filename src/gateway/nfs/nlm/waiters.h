// Waiters: the LOCK requests that were answered with "blocked". Each polls the leader, takes the lock when it is free,
// and calls its client back. They are in memory only, since clients repeat a blocked request from time to time.
//
// Invariants:
// - One owner's requests for one file, and its waiters' changes of the lock, run one at a time, under Owner::turn.
// - No grant is sent after a later request of the owner has changed that range.
// - A lock is taken back only if its client can't believe that it holds any part of it.
#pragma once

#include <cstddef>
#include <list>
#include <memory>
#include <optional>

#include "base/metrics.h"
#include "file/client/file_client.h"
#include "gateway/nfs/nlm/callbacks.h"
#include "gateway/nfs/nlm/shared_entries.h"
#include "gateway/nfs/nlm/wire.h"
#include "reactor/scope.h"

namespace cairn::nfs::nlm {

struct BlockedLock {
  Arguments arguments;
  Route route;
  Id128 file_system;
  file::Node node;
  file::Lock lock;
};

// One lock owner on one file.
class Owner {
 public:
  explicit Owner(Loop& loop) : turn(loop, 1) {}

  Semaphore turn;

  // The caller of these two has the turn.
  // Before a LOCK or UNLOCK: ends the waiter that it repeats, and the grants that it outdates.
  void supersede(const file::Lock& lock);
  // True: a waiter has ended before it took the lock.
  bool cancel(const file::Lock& lock);

 private:
  friend class Waiters;
  struct Waiter {
    BlockedLock blocked;
    bool may_hold = false;
    bool owner_held_others = false;  // on this file, before
    CancelSource ended{};
  };

  std::list<Waiter*> waiters_;
};

class Waiters {
 public:
  static constexpr size_t kMaxWaiters = 1024;

  Waiters(file::FileClient& files, Callbacks& callbacks, Registry& registry);

  // Beyond kMaxWaiters the client gets no callback, and has to ask again.
  void add(std::shared_ptr<Owner> owner, BlockedLock blocked);
  // For GRANTED_RES.
  void note_result(const Address& peer, const Pair& result);
  Task<void> stop() { return scope_.close(); }

 private:
  using Waiter = Owner::Waiter;
  struct AwaitedResult {
    explicit AwaitedResult(Loop& loop) : arrived(loop) {}
    Event arrived;
    std::optional<Code> code;
  };

  Task<void> run(std::shared_ptr<Owner> owner, BlockedLock blocked);
  // Returns the route to the client's lock manager. None: the waiter has ended without the lock.
  Task<std::optional<Route>> acquire(Owner& owner, Waiter& waiter);
  Task<file::Status> try_lock(Owner& owner, Waiter& waiter);
  Task<void> grant(Owner& owner, Waiter& waiter, Route route);
  // None: the client has not responded.
  Task<std::optional<Code>> send_grant(Waiter& waiter, Route route);
  Task<file::Reply> ask(const BlockedLock& blocked, file::op::SetLock operation);

  file::FileClient& files_;
  Loop& loop_;
  Callbacks& callbacks_;
  Gauge& count_;
  SharedEntries<AwaitedResult> results_;  // by the client's address and the cookie
  Scope scope_;
};

}  // namespace cairn::nfs::nlm
