#include "file/leases/lease_table.h"

#include <algorithm>

#include "base/assert.h"
#include "file/leases/metadata_key.h"

namespace cairn::file {
namespace {

// By then the holder's session has reported its open files, or has expired too.
constexpr Duration kExpiredHolderTime = seconds(21);
// A longer commit, or a longer gap between two calls of expire(), is a stall of the leader.
constexpr Duration kLeaderStallTime = milliseconds(1500);
// A leader that stalls all the time must still get rid of a dead holder.
constexpr uint32_t kMaxStallsWithNewTerm = 3;

void wake_waiters(Event& event) {
  event.set();
  event.reset();
}

}  // namespace

LeaseTable::LeaseTable(Loop& loop, size_t& leases_of_reactor)
    : loop_(loop),
      leases_of_reactor_(leases_of_reactor),
      id_(loop.rng().next() | 1),
      contention_(loop),
      last_expiry_(loop.now()),
      returned_(loop) {}

LeaseTable::Holder& LeaseTable::add_holder(Id128 id, LeaseKinds wanted) {
  return holders_[id] = {.wanted = wanted, .recalled = std::make_shared<Event>(loop_)};
}

void LeaseTable::inherit(const LeaseHolders& stored, const Expiries& known) {
  ASSERT(holders_.empty());
  for (const auto& [id, wanted] : stored.list) {
    add_holder(id, wanted).expires = known.contains(id) ? known.at(id) : loop_.now() + kLeaseTerm;
    // It expired under an earlier leader, and changes of metadata since then are not stored.
    if ((wanted & (kReadLease | kWriteLease)) == kWriteLease) holders_.at(id).overwritten.insert(kMetadataOfAllFiles);
    inactive_.insert(id);
  }
}

LeaseTable::Expiries LeaseTable::expiries() const {
  Expiries all;
  if (stall_time() > Duration()) return all;
  for (const auto& [id, holder] : holders_) all[id] = holder.expires;
  return all;
}

std::optional<LeaseHolders> LeaseTable::take_changed_holders() {
  if (!std::exchange(holders_changed_, false)) return std::nullopt;
  LeaseHolders record;
  for (const auto& [id, holder] : holders_) {
    const auto& buffered = holder.write_leased;
    const auto may_be_buffered = [&buffered](uint64_t inode) {
      return !is_metadata_key(inode) && (!buffered || buffered->contains(inode));
    };
    const LeaseKinds lost = std::ranges::any_of(holder.overwritten, may_be_buffered) ? kWriteLease : 0;
    record.list.push_back({id, static_cast<LeaseKinds>(holder.wanted & ~lost)});
  }
  return record;
}

void LeaseTable::drop_leases(Id128 id, Holder& holder) {
  if (holder.leases > 0) {
    const size_t dropped = std::erase_if(grants_, [id](const auto& grant) { return grant.first.second == id; });
    ASSERT(dropped == holder.leases);
    leases_of_reactor_ -= std::exchange(holder.leases, 0);
  }
  holder.recalls.clear();
  wake_waiters(*holder.recalled);
  wake_waiters(returned_);
}

void LeaseTable::remove_holder(Id128 id) {
  drop_leases(id, holders_.at(id));
  holders_.erase(id);
  inactive_.erase(id);
  holders_changed_ = true;
}

void LeaseTable::revoke(Id128 id, Holder& holder) {
  if ((holder.wanted & kWriteLease) != 0) {
    holder.wanted &= static_cast<LeaseKinds>(~kReadLease);
    holders_changed_ = true;
    if (holder.state == State::active && !holder.write_leased) {
      std::set<uint64_t>& inodes = holder.write_leased.emplace();
      for (const auto& [key, held] : grants_) {
        if (key.second == id && (held.kinds & kWriteLease) != 0) inodes.insert(key.first);
      }
    }
  }
  drop_leases(id, holder);
  holder.state = State::expired;
  inactive_.insert(id);
}

Duration LeaseTable::stall_time() const {
  const Duration gap = loop_.now() - last_expiry_;
  if (commit_began_ && *commit_began_ + kLeaderStallTime < loop_.now()) return gap;
  return std::max(gap - kLeaderStallTime, Duration());
}

// A holder may have given up its leases meanwhile. It then needs a whole term to flush, as after a change of leader.
void LeaseTable::extend_terms(Duration stall) {
  for (auto& [id, holder] : holders_) {
    if (!is_stalled_) ++holder.stalls;
    const bool gets_new_term = holder.state != State::expired && holder.stalls <= kMaxStallsWithNewTerm;
    holder.expires = gets_new_term ? loop_.now() + kLeaseTerm : holder.expires + stall;
    for (auto& [sequence, pending] : holder.recalls) pending.since = pending.since + stall;
  }
}

Duration LeaseTable::expire() {
  const Time now = loop_.now();
  if (now < last_expiry_ + kRetryInterval) return {};
  const Duration stall = stall_time();
  if (stall > Duration()) extend_terms(stall);
  is_stalled_ = stall > Duration();
  last_expiry_ = now;
  contention_.expire();
  if (withheld_until_ < now) withheld_ = 0;
  for (auto at = holders_.begin(); at != holders_.end();) {
    auto& [id, holder] = *at++;
    if (holder.state != State::expired && holder.expires < now) {
      revoke(id, holder);
    } else if (holder.expires + kExpiredHolderTime < now) {
      remove_holder(id);
    }
  }
  return stall;
}

void LeaseTable::wake_all() {
  for (const auto& [id, holder] : holders_) wake_waiters(*holder.recalled);
  wake_waiters(returned_);
}

bool LeaseTable::is_active(const LeaseClaim& claim) const {
  const auto found = holders_.find(claim.holder);
  return found != holders_.end() && found->second.state == State::active && found->second.epoch == claim.epoch;
}

bool LeaseTable::renew(const LeaseRenewal& renewal) {
  const Id128 id = renewal.holder;
  const bool is_known = holders_.contains(id);
  if (renewal.mode == LeaseRenewal::Mode::leave) {
    if (is_known) remove_holder(id);
    return false;
  }
  if (renewal.leader != id_ || id.is_zero()) return false;
  // A report from a holder that has dropped its leases and is still flushing. `returned` lists all files in its buffer,
  // with the epoch that has ended as their sequence.
  if (renewal.epoch == 0) {
    if (!is_known || renewal.returned.empty()) return false;
    Holder& flushing = holders_.at(id);
    if (renewal.returned.front().sequence < flushing.epoch) return false;
    std::set<uint64_t> buffered;
    for (const Lease& lease : renewal.returned) buffered.insert(lease.inode);
    holders_changed_ |= !flushing.overwritten.empty() && flushing.write_leased != buffered;
    flushing.write_leased = std::move(buffered);
    note_flush({id});
    return false;
  }
  // A holder whose clock has stood still doesn't know that it has been forgotten.
  const bool begins_epoch = renewal.mode == LeaseRenewal::Mode::reply_now && renewal.returned.empty();
  if (!is_known && (!begins_epoch || holders_.size() >= kMaxHolders)) return false;
  holders_changed_ |= !is_known;
  Holder& holder = is_known ? holders_.at(id) : add_holder(id, renewal.wanted);
  if (renewal.epoch > holder.epoch) {
    drop_leases(id, holder);
    holders_changed_ |= holder.wanted != renewal.wanted || !holder.overwritten.empty();
    holder.wanted = renewal.wanted;
    holder.write_leased.reset();
    holder.overwritten.clear();
    holder.epoch = renewal.epoch;
    holder.state = State::active;
    inactive_.erase(id);
  }
  if (!is_active({id, renewal.epoch})) return false;
  for (const Lease& lease : renewal.returned) {
    const auto grant = grants_.find({lease.inode, id});
    if (grant != grants_.end() && grant->second.sequence <= lease.sequence) take_back(grant, lease.kinds);
  }
  if (!holder.recalls.empty() && holder.recalls.begin()->second.since + kRecallTime < loop_.now()) return false;
  holder.expires = loop_.now() + kLeaseTerm;
  holder.stalls = 0;
  return true;
}

void LeaseTable::take_back(Grants::iterator grant, LeaseKinds kinds) {
  Holder& holder = holders_.at(grant->first.second);
  Grant& held = grant->second;
  if ((held.recalled & kinds) != 0) wake_waiters(returned_);
  held.kinds &= static_cast<LeaseKinds>(~kinds);
  if (held.recalled != 0 && (held.recalled &= held.kinds) == 0) holder.recalls.erase(held.sequence);
  if (held.kinds != 0) return;
  ASSERT(holder.leases > 0);
  --holder.leases;
  --leases_of_reactor_;
  grants_.erase(grant);
}

LeaseRecalls LeaseTable::recalls_for(const LeaseRenewal& renewal, bool renewed) const {
  LeaseRecalls reply{.leader = id_, .renewed = renewed && is_active({renewal.holder, renewal.epoch})};
  if (!reply.renewed || renewal.mode != LeaseRenewal::Mode::await_recall) return reply;
  const auto& recalls = holders_.at(renewal.holder).recalls;
  for (auto at = recalls.upper_bound(renewal.last_recall);
       at != recalls.end() && reply.leases.size() < kMaxLeasesOfMessage; ++at) {
    const Grant& grant = grants_.at({at->second.inode, renewal.holder});
    ASSERT(grant.recalled != 0 && grant.sequence == at->first);
    reply.leases.push_back({at->second.inode, grant.recalled, grant.sequence});
  }
  return reply;
}

// A wider recall replaces the earlier one.
void LeaseTable::send_recall(Grants::value_type& grant, LeaseKinds kinds) {
  Grant& held = grant.second;
  if ((held.kinds & kinds & ~held.recalled) == 0) return;
  Holder& holder = holders_.at(grant.first.second);
  ASSERT(holder.state == State::active);
  if (held.recalled != 0) holder.recalls.erase(held.sequence);
  held.recalled |= held.kinds & kinds;
  held.sequence = next_sequence();
  holder.recalls[held.sequence] = {grant.first.first, loop_.now()};
  wake_waiters(*holder.recalled);
}

bool LeaseTable::may_be_inherited(LeaseKinds kinds, const LeaseClaim& claim) const {
  const auto is_inherited = [this](Id128 id) { return holders_.at(id).state == State::inherited; };
  // Its own lease has kept the others out, unless it had expired. Two holders that flush must not wait for each other.
  if (claim.flushes && inactive_.contains(claim.holder) && is_inherited(claim.holder) &&
      (holders_.at(claim.holder).wanted & kReadLease) != 0)
    return false;
  return std::ranges::any_of(inactive_, [&](Id128 id) {
    return id != claim.holder && is_inherited(id) && (holders_.at(id).wanted & kinds) != 0;
  });
}

bool LeaseTable::recall(uint64_t inode, LeaseKinds kinds, const LeaseClaim& claim) {
  bool is_free = true;
  for (auto at = grants_.lower_bound({inode, Id128()}); at != grants_.end() && at->first.first == inode; ++at) {
    if ((at->second.kinds & kinds) == 0 || (at->first.second == claim.holder && is_active(claim))) continue;
    send_recall(*at, kinds);
    is_free = false;
  }
  if (!is_free) contention_.note_recall(inode);
  if ((kinds & (kNameLease | kReadLease)) != 0) contention_.note_waiter(inode);
  return is_free && !may_be_inherited(kinds, claim);
}

bool LeaseTable::recall_everywhere(LeaseKinds kinds) {
  if (std::ranges::none_of(holders_, [kinds](const auto& entry) { return (entry.second.wanted & kinds) != 0; }))
    return true;
  bool is_free = !may_be_inherited(kinds, {});
  for (auto& grant : grants_) {
    send_recall(grant, kinds);
    is_free = is_free && (grant.second.kinds & kinds) == 0;
  }
  if (is_free) return true;
  withheld_ |= kinds;
  withheld_until_ = loop_.now() + kRetryInterval * 3;
  return false;
}

LeaseKinds LeaseTable::grant(uint64_t inode, LeaseKinds possible, const LeaseClaim& claim, bool despite_contention) {
  ASSERT(is_active(claim));
  Holder& holder = holders_.at(claim.holder);
  auto kinds = static_cast<LeaseKinds>(possible & holder.wanted &
                                       contention_.admit(inode, claim.holder, despite_contention) & ~withheld_);
  auto own = grants_.end();
  for (auto at = grants_.lower_bound({inode, Id128()}); at != grants_.end() && at->first.first == inode; ++at) {
    if (at->first.second == claim.holder) {
      own = at;
    } else if ((at->second.kinds & kContentLeases) != 0) {
      ASSERT((at->second.kinds & kWriteLease) == 0);
      kinds &= static_cast<LeaseKinds>(~kWriteLease);
    }
  }
  if (own == grants_.end()) {
    if (kinds == 0 || holder.leases >= kMaxLeasesOfHolder || leases_of_reactor_ >= kMaxLeasesOfReactor) return 0;
    own = grants_.try_emplace({inode, claim.holder}).first;
    ++holder.leases;
    ++leases_of_reactor_;
  }
  if (own->second.recalled != 0) return 0;
  own->second.sequence = sequence_;
  return own->second.kinds |= kinds;
}

void LeaseTable::note_removal(uint64_t inode, const LeaseClaim& claim) {
  if (const auto own = grants_.find({inode, claim.holder}); own != grants_.end()) take_back(own, kAllLeases);
}

void LeaseTable::note_write(uint64_t inode, const LeaseClaim& claim) {
  for (const Id128 id : inactive_) {
    Holder& holder = holders_.at(id);
    if (id == claim.holder || holder.state != State::expired || (holder.wanted & kWriteLease) == 0) continue;
    if (holder.write_leased && !holder.write_leased->contains(inode_of_change_key(inode))) continue;
    const bool is_first = holder.overwritten.empty() || is_metadata_key(*holder.overwritten.begin());
    const bool is_new = holder.overwritten.insert(inode).second;
    holders_changed_ |= is_new && !is_metadata_key(inode) && (holder.write_leased || is_first);
  }
}

void LeaseTable::note_flush(const LeaseClaim& claim) {
  const auto found = holders_.find(claim.holder);
  if (found != holders_.end() && found->second.state == State::expired) found->second.expires = loop_.now();
}

bool LeaseTable::is_overwritten(uint64_t inode, const LeaseClaim& claim) const {
  const auto found = holders_.find(claim.holder);
  if (found == holders_.end()) return true;
  const Holder& holder = found->second;
  if (is_metadata_key(inode) && holder.overwritten.contains(kMetadataOfAllFiles)) return true;
  return claim.epoch < holder.epoch || (holder.wanted & kWriteLease) == 0 || holder.overwritten.contains(inode);
}

bool LeaseTable::may_hide_opens() const {
  return std::ranges::any_of(inactive_, [this](Id128 id) { return (holders_.at(id).wanted & kNameLease) != 0; });
}

}  // namespace cairn::file
