#include "replica/leadership/election_timer.h"

#include <algorithm>

namespace cairn::replica {
namespace {

// Longer than the interval of the periodic ticks.
constexpr Duration kElectionHorizon = milliseconds(150);

uint32_t successor_rank(const raft::Raft& raft, const control::GroupEntry& entry) {
  uint32_t rank = 0;
  for (const uint32_t number : entry.members) {
    const raft::MemberId member(number);
    if (member == raft.leader() || entry.is_leaving(number) || !raft.log().members().votes(member)) continue;
    if (member == raft.self()) return rank;
    ++rank;
  }
  return raft::Raft::kLastRank;
}

}  // namespace

void ElectionTimer::update(const control::GroupEntry& entry, bool demoted) {
  const Time now = clock_.now();
  if (raft_->has_leader(now + kElectionHorizon)) return;
  raft_->set_rank(demoted ? raft::Raft::kLastRank : successor_rank(*raft_, entry));
  arm_if_imminent(now);
}

void ElectionTimer::arm_if_imminent(Time now) {
  const Time due = raft_->election_due();
  // An overdue replica is unable to campaign, or does so at the periodic tick.
  if (due <= now || due > now + kElectionHorizon) return;
  loop_.disarm(timer_);
  loop_.arm_in(timer_, std::max(due - now, milliseconds(1)));
}

void ElectionTimer::fire(void* self) {
  auto& timer = *static_cast<ElectionTimer*>(self);
  // The loop's clock is not Raft's, so the timer can be early.
  const Time now = timer.clock_.now();
  if (timer.raft_->election_due() <= now) timer.tick_();
  timer.arm_if_imminent(now);
}

}  // namespace cairn::replica
