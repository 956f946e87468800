#include "file/leases/lease_holder.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::file {
namespace {

// Clocks may run at different rates.
constexpr Duration kHolderTerm = kLeaseTerm - milliseconds(200);
constexpr Duration kRenewalTime = kRenewalWait + milliseconds(1500);
constexpr Duration kRenewalPause = milliseconds(100);

}  // namespace

LeaseHolder::LeaseHolder(FileClient& files, const Clock& clock, Id128 file_system, LeaseKinds wanted,
                         Listener& listener)
    : files_(files),
      clock_(clock),
      file_system_(file_system),
      wanted_(wanted),
      listener_(listener),
      id_(files.new_id()),
      returns_due_(files.loop()),
      all_released_(files.loop()),
      tasks_(files.loop()) {}

void LeaseHolder::start() {
  tasks_.spawn(&LeaseHolder::run, this);
  tasks_.spawn(&LeaseHolder::send_returns, this);
}

Task<void> LeaseHolder::close(client::CallContext context) {
  valid_until_ = {};
  co_await tasks_.close();
  if (leader_ != 0) (void)co_await files_.renew_leases(renewal(LeaseRenewal::Mode::leave), context);
}

bool LeaseHolder::holds(uint64_t inode, LeaseKinds kinds) const {
  const auto found = held_.find(inode);
  return found != held_.end() && (found->second.kinds & kinds) == kinds && is_valid();
}

void LeaseHolder::accept(const LeaseClaim& claim, Reply& reply, bool may_change) {
  LeaseGrants& grants = reply.leases;
  // A request of an earlier epoch has recalled this one's leases, like any other client's.
  if (!is_in_epoch(claim.epoch)) return grants.files.clear();
  if (grants.sequence == 0 && (may_change || reply.ok())) drop_all();
  std::erase_if(grants.files, [&](const LeasedFile& file) { return !accept_file(file, grants.sequence); });
}

bool LeaseHolder::accept_file(const LeasedFile& file, uint64_t sequence) {
  const LeaseKinds kinds = sequence > overtaken_ ? file.kinds : 0;
  const bool is_gone = file.attributes.type == FileType::none;
  if (is_gone) held_.erase(file.inode);
  if (kinds == 0 && !held_.contains(file.inode)) {
    overtaken_ = std::max(overtaken_, sequence);
    if (file.kinds != 0) drop({file.inode, file.kinds, sequence}, false);
    return is_gone;
  }
  Held& held = held_[file.inode];
  if (sequence < held.sequence) return false;
  held.sequence = sequence;
  held.kinds |= kinds;
  return true;
}

void LeaseHolder::give_up(uint64_t inode, LeaseKinds kinds) {
  const auto found = held_.find(inode);
  if (found != held_.end() && (found->second.kinds & kinds) != 0) drop({inode, kinds, found->second.sequence}, false);
}

void LeaseHolder::drop(Lease lease, bool is_recall) {
  if (is_recall) overtaken_ = std::max(overtaken_, lease.sequence);
  const auto found = held_.find(lease.inode);
  if (found != held_.end() && (found->second.kinds &= static_cast<LeaseKinds>(~lease.kinds)) == 0) {
    overtaken_ = std::max(overtaken_, found->second.sequence);
    held_.erase(found);
  }
  tasks_.spawn(&LeaseHolder::release, this, lease, is_recall);
}

Task<void> LeaseHolder::release(Lease lease, bool is_recall) {
  const uint64_t epoch = epoch_;
  co_await listener_.release(lease, is_recall, tasks_.token());
  if (!is_in_epoch(epoch)) co_return;
  returns_.push_back(lease);
  if (is_recall || returns_.size() >= kMaxLeasesOfMessage) returns_due_.set();
}

void LeaseHolder::drop_all() {
  if (std::exchange(valid_until_, Time()) == Time()) return;
  held_.clear();
  returns_.clear();
  tasks_.spawn(&LeaseHolder::release_all, this);
}

Task<void> LeaseHolder::release_all() {
  co_await listener_.release_all(tasks_.token());
  all_released_.set();
}

LeaseRenewal LeaseHolder::renewal(LeaseRenewal::Mode mode) const {
  return {file_system_, id_, wanted_, leader_, proposed_epoch_, last_recall_, mode};
}

Task<Result<LeaseRecalls>> LeaseHolder::send(LeaseRenewal renewal) {
  Loop& loop = files_.loop();
  const Time deadline = loop.now() + (is_valid() ? std::min(kRenewalTime, time_left()) : kRenewalTime);
  Result<LeaseRecalls> reply =
      co_await files_.renew_leases(std::move(renewal), {.deadline = deadline, .cancel = tasks_.token()});
  if (!reply && loop.now() < deadline) (void)co_await loop.sleep(kRenewalPause, tasks_.token());
  co_return reply;
}

Task<void> LeaseHolder::run() {
  const CancelToken cancel = tasks_.token();
  while (!cancel.cancelled()) {
    if (!co_await begin_epoch()) continue;
    while (is_valid()) co_await renew();
    drop_all();
    (void)co_await all_released_.wait(cancel);
    all_released_.reset();
  }
}

Task<bool> LeaseHolder::begin_epoch() {
  ASSERT(held_.empty() && returns_.empty());
  ++proposed_epoch_;
  last_recall_ = overtaken_ = 0;
  const Time sent = clock_.now();
  const Result<LeaseRecalls> reply = co_await send(renewal(LeaseRenewal::Mode::reply_now));
  if (!reply || tasks_.token().cancelled() || std::exchange(leader_, reply->leader) != reply->leader) co_return false;
  if (reply->renewed) {
    epoch_ = proposed_epoch_;
    valid_until_ = sent + kHolderTerm;
    co_return true;
  }
  (void)co_await files_.loop().sleep(kRenewalWait, tasks_.token());
  co_return false;
}

Task<void> LeaseHolder::renew() {
  const Time sent = clock_.now();
  const Result<LeaseRecalls> reply = co_await send(renewal(LeaseRenewal::Mode::await_recall));
  if (!reply || !is_valid()) co_return;
  if (!reply->renewed) co_return drop_all();
  valid_until_ = sent + kHolderTerm;
  for (const Lease& lease : reply->leases) {
    last_recall_ = lease.sequence;
    drop(lease, true);
  }
  if (!returns_.empty()) returns_due_.set();
}

Task<void> LeaseHolder::send_returns() {
  while (co_await returns_due_.wait(tasks_.token())) {
    returns_due_.reset();
    while (!returns_.empty() && is_in_epoch(epoch_)) {
      const uint64_t epoch = epoch_;
      const auto count = static_cast<ptrdiff_t>(std::min(returns_.size(), kMaxLeasesOfMessage));
      LeaseRenewal message = renewal(LeaseRenewal::Mode::reply_now);
      message.returned.assign(returns_.begin(), returns_.begin() + count);
      if (co_await send(std::move(message)) && is_in_epoch(epoch))
        returns_.erase(returns_.begin(), returns_.begin() + count);
    }
  }
}

}  // namespace cairn::file
