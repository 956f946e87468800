#include "gateway/nfs/nlm/waiters.h"

#include <algorithm>
#include <utility>

#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/turn.h"

namespace cairn::nfs::nlm {
namespace {

using file::Status;

constexpr Duration kFirstPause = milliseconds(2);
constexpr Duration kLongestPause = milliseconds(100);
constexpr Duration kWaiterCallTime = seconds(30);
constexpr int kCallbackTries = 5;

bool is_same_request(const file::Lock& a, const file::Lock& b) {
  return a.kind == b.kind && a.first == b.first && a.last == b.last;
}

std::string key_of_result(const Address& peer, std::string_view cookie) {
  return std::string(bytes_of(host_of(peer))).append(cookie);
}

}  // namespace

void Owner::supersede(const file::Lock& lock) {
  ASSERT(turn.available() == 0);
  for (Waiter* waiter : waiters_) {
    const file::Lock& wanted = waiter->blocked.lock;
    const bool overlaps = wanted.first <= lock.last && lock.first <= wanted.last;
    if (waiter->may_hold ? overlaps : is_same_request(wanted, lock)) waiter->ended.cancel();
  }
}

bool Owner::cancel(const file::Lock& lock) {
  ASSERT(turn.available() == 0);
  const auto found = std::ranges::find_if(waiters_, [&lock](const Waiter* waiter) {
    return !waiter->may_hold && !waiter->ended.cancelled() && is_same_request(waiter->blocked.lock, lock);
  });
  if (found == waiters_.end()) return false;
  (*found)->ended.cancel();
  return true;
}

Waiters::Waiters(file::FileClient& files, Callbacks& callbacks, Registry& registry)
    : files_(files),
      loop_(files.loop()),
      callbacks_(callbacks),
      count_(registry.gauge("nlm_blocked_locks", "NFSv3 lock requests that wait for a lock")),
      scope_(loop_) {}

void Waiters::add(std::shared_ptr<Owner> owner, BlockedLock blocked) {
  ASSERT(!blocked.lock.session.is_zero());
  ASSERT(blocked.lock.kind != file::Lock::Kind::none);
  if (scope_.running() < kMaxWaiters && !scope_.token().cancelled())
    scope_.spawn(&Waiters::run, this, std::move(owner), std::move(blocked));
}

Task<void> Waiters::run(std::shared_ptr<Owner> owner, BlockedLock blocked) {
  Waiter waiter{std::move(blocked)};
  const CancelCallback on_stop(
      scope_.token(), [](void* ended) { static_cast<CancelSource*>(ended)->cancel(); }, &waiter.ended);
  const auto entry = owner->waiters_.insert(owner->waiters_.end(), &waiter);
  count_.add(1);
  if (const std::optional<Route> route = co_await acquire(*owner, waiter)) co_await grant(*owner, waiter, *route);
  count_.add(-1);
  owner->waiters_.erase(entry);
}

// The LOCK has checked the client's rights. The waiter's end doesn't cancel this, so that its outcome is known.
Task<file::Reply> Waiters::ask(const BlockedLock& blocked, file::op::SetLock operation) {
  return files_.call({.file_system = blocked.file_system,
                      .node = blocked.node,
                      .caller = {.trusted = true},
                      .operation = operation,
                      .session = blocked.lock.session},
                     {loop_.now() + kWaiterCallTime, scope_.token()});
}

Task<std::optional<Route>> Waiters::acquire(Owner& owner, Waiter& waiter) {
  const BlockedLock& blocked = waiter.blocked;
  Backoff backoff(loop_, {kFirstPause, kLongestPause}, Time::never(), waiter.ended);
  for (int failures = 0; failures < kCallbackTries && co_await backoff.wait();) {
    // A test costs no commit, which a refused lock does.
    const file::Reply tested = co_await ask(blocked, {.lock = blocked.lock, .only_test = true});
    if (tested.status == Status::locked || tested.status == Status::unavailable) continue;
    if (!tested.ok()) break;
    // First, so that no lock is taken for a client that has died or has moved to another node.
    const Result<Route> route = co_await callbacks_.find_lock_manager(blocked.route, waiter.ended);
    failures = route ? 0 : failures + 1;
    if (!route) continue;
    const Status status = co_await try_lock(owner, waiter);
    if (status == Status::ok) co_return *route;
    if (status != Status::locked && status != Status::unavailable) break;
  }
  co_return std::nullopt;
}

Task<Status> Waiters::try_lock(Owner& owner, Waiter& waiter) {
  if (!co_await owner.turn.take(1, waiter.ended)) co_return Status::unavailable;
  const Turn turn(owner.turn);
  if (waiter.ended.cancelled()) co_return Status::unavailable;
  const BlockedLock& blocked = waiter.blocked;
  const file::Reply tested = co_await ask(blocked, {.lock = blocked.lock, .only_test = true});
  if (!tested.ok()) co_return tested.status;
  if (!waiter.may_hold) waiter.owner_held_others = tested.holds_locks;
  const Status status = (co_await ask(blocked, {.lock = blocked.lock})).status;
  waiter.may_hold = status == Status::ok || status == Status::unavailable;
  // The others must not take back what this one is about to grant.
  for (Waiter* other : owner.waiters_) other->owner_held_others |= other != &waiter && waiter.may_hold;
  co_return status;
}

Task<void> Waiters::grant(Owner& owner, Waiter& waiter, Route route) {
  ASSERT(waiter.may_hold);
  std::optional<Code> code;
  int tries = 0;
  for (; !code && tries < kCallbackTries && !waiter.ended.cancelled(); ++tries)
    code = co_await send_grant(waiter, route);
  // A client also denies a second grant if it has accepted the first, whose response may have been lost.
  if (code != Code::denied || tries > 1 || !co_await owner.turn.take(1, waiter.ended)) co_return;
  const Turn turn(owner.turn);
  // An owner with other locks unlocks the whole file when it closes it.
  if (waiter.ended.cancelled() || waiter.owner_held_others) co_return;
  file::Lock unlock = waiter.blocked.lock;
  unlock.kind = file::Lock::Kind::none;
  (void)co_await ask(waiter.blocked, {.lock = unlock});
}

Task<std::optional<Code>> Waiters::send_grant(Waiter& waiter, Route route) {
  const std::string cookie = XdrWriter().u64(loop_.rng().next()).take();
  const std::string arguments = encode_grant(waiter.blocked.arguments, cookie);
  if (!waiter.blocked.arguments.is_message) {
    const auto results = co_await callbacks_.call(route, {kLockProgram, kVersion4, kGranted}, arguments, waiter.ended);
    const std::optional<Pair> result = results ? read_pair(*results) : std::nullopt;
    co_return result ? std::optional(Code{result->number}) : std::nullopt;
  }
  const auto awaited = results_.find_or_add(key_of_result(route.peer, cookie), loop_);
  callbacks_.send(route, {kLockProgram, kVersion4, kGranted + kMessageForm}, arguments);
  Deadline limit(loop_, loop_.now() + Callbacks::kReplyTime, waiter.ended);
  (void)co_await awaited->arrived.wait(limit.token());
  co_return awaited->code;
}

void Waiters::note_result(const Address& peer, const Pair& result) {
  const auto awaited = results_.find(key_of_result(peer, result.text));
  if (!awaited || awaited->code) return;
  awaited->code = Code{result.number};
  awaited->arrived.set();
}

}  // namespace cairn::nfs::nlm
