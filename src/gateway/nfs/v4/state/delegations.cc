#include "gateway/nfs/v4/state/delegations.h"

#include <algorithm>
#include <utility>

#include "reactor/backoff.h"
#include "reactor/deadline.h"

namespace cairn::nfs::v4 {
namespace {

// For calls that the leader can do without.
constexpr Duration kNoticeTime = milliseconds(500);
constexpr Duration kReturnTime = file::kRecallTime - kNoticeTime * 2;
constexpr Duration kStartTime = milliseconds(200);

}  // namespace

DelegationMetrics::DelegationMetrics(Registry& registry)
    : held(registry.gauge("nfs_delegations", "Read delegations that NFSv4 clients hold")),
      recalled(registry.counter("nfs_recalled_delegations_total", "Delegations that were recalled")),
      revoked(registry.counter("nfs_revoked_delegations_total", "Delegations that were not returned in time")) {}

Delegations::Delegations(file::FileClient& files, const Clock& boot_clock, DelegationMetrics& metrics,
                         std::shared_ptr<Client> client, std::shared_ptr<Lease> lease, Duration lease_time)
    : loop_(files.loop()),
      metrics_(metrics),
      client_(std::move(client)),
      lease_(std::move(lease)),
      lease_time_(lease_time),
      started_(loop_.now()),
      holder_(files, boot_clock, lease_->file_system(), file::kOpenLease, *this),
      recalls_(loop_) {}

Task<void> Delegations::run(std::shared_ptr<Delegations> self) {
  self->holder_.start();
  (void)co_await self->lease_->await_end();
  self->is_active_ = false;
  co_await self->holder_.close({.deadline = self->loop_.now() + kNoticeTime});
  co_await self->recalls_.close();
  for (const auto& [inode, delegation] : std::map(self->by_inode_)) co_await self->end(delegation, End::revoked);
}

Task<void> Delegations::await_start(CancelToken cancel) {
  if (holder_.is_valid() || loop_.now() >= started_ + kStartTime) co_return;
  (void)co_await poll_until(loop_, {milliseconds(1)}, started_ + kStartTime, cancel,
                            [this] { return holder_.is_valid(); });
}

bool Delegations::accept(const file::LeaseClaim& claim, file::Reply& reply, uint64_t inode, bool wanted) {
  if (!is_active_) return false;
  holder_.accept(claim, reply, /*may_change=*/false);
  if (by_inode_.contains(inode)) return false;
  // Otherwise the attributes in this reply may be older than the lease.
  const auto& files = reply.leases.files;
  const bool is_current = std::ranges::find(files, inode, &file::LeasedFile::inode) != files.end();
  if (wanted && reply.ok() && has_room() && is_current && holder_.holds(inode, file::kOpenLease)) return true;
  holder_.give_up(inode, file::kOpenLease);
  return false;
}

std::shared_ptr<Delegation> Delegations::grant(const Handle& handle, int64_t ctime) {
  const file::Node node = handle.node();
  ASSERT(has_room());
  ASSERT(node.snapshot == 0);
  std::shared_ptr<Delegation> delegation(
      new Delegation{client_->add_delegation(lease_, node), handle, ctime, Event(loop_)});
  const bool is_new = by_inode_.emplace(node.inode, delegation).second;
  ASSERT(is_new);
  metrics_.held.add(1);
  if (!holder_.holds(node.inode, file::kOpenLease)) start_recall(delegation, lease_time_);
  return delegation;
}

std::shared_ptr<Delegation> Delegations::find(file::Node node) const {
  const auto found = by_inode_.find(node.inode);
  return found == by_inode_.end() || node.snapshot != 0 ? nullptr : found->second;
}

Task<void> Delegations::end(std::shared_ptr<Delegation> delegation, End how) {
  if (std::exchange(delegation->is_ending, true)) co_return;
  const State& state = *delegation->state;
  if (how == End::revoked && !client_->ended) {
    client_->revoke(state);
    metrics_.revoked.add();
  }
  client_->remove(state);
  // Before the lease goes back, or this open would refuse the deny mode that has recalled it.
  co_await lease_->announce(state.node, {.deadline = loop_.now() + kNoticeTime});
  by_inode_.erase(state.node.inode);
  metrics_.held.add(-1);
  delegation->ended.set();
  if (is_active_) holder_.give_up(state.node.inode, file::kOpenLease);
}

Task<void> Delegations::release(file::Lease lease, bool /*is_recall*/, CancelToken cancel) {
  const std::shared_ptr<Delegation> delegation = find({lease.inode});
  if (!delegation) co_return;
  start_recall(delegation, kReturnTime);
  Deadline limit(loop_, loop_.now() + kReturnTime, cancel);
  // An earlier recall may have allowed more time.
  if ((co_await delegation->ended.wait(limit.token())).code() == Errc::timed_out)
    co_await end(delegation, End::revoked);
}

// The client needs a leader to register its opens and locks, and others wait only for the term. So it gets more time.
Task<void> Delegations::release_all(CancelToken cancel) {
  const auto all = by_inode_;
  for (const auto& [inode, delegation] : all) start_recall(delegation, lease_time_);
  for (const auto& [inode, delegation] : all) (void)co_await delegation->ended.wait(cancel);
}

void Delegations::start_recall(const std::shared_ptr<Delegation>& delegation, Duration limit) {
  if (!is_active_ || std::exchange(delegation->is_recalled, true)) return;
  metrics_.recalled.add();
  recalls_.spawn(&Delegations::recall, this, delegation, loop_.now() + limit);
}

Task<void> Delegations::recall(std::shared_ptr<Delegation> delegation, Time deadline) {
  Deadline limit(loop_, deadline, recalls_.token());
  // A client refuses a recall that overtakes the reply with the grant.
  for (Backoff backoff(loop_, {milliseconds(10), seconds(1)}, Time::never(), limit.token()); !delegation->is_ending;) {
    const std::shared_ptr<BackChannel> channel = client_->working_back_channel();
    if (channel && co_await channel->recall(client_->id_of(*delegation->state), delegation->handle, limit.token()))
      break;
    if (!co_await backoff.wait()) break;
  }
  if ((co_await delegation->ended.wait(limit.token())).code() == Errc::timed_out)
    co_await end(delegation, End::revoked);
}

}  // namespace cairn::nfs::v4
