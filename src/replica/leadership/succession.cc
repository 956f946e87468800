#include "replica/leadership/succession.h"

#include <algorithm>

#include "base/assert.h"
#include "raft/members.h"

namespace cairn::replica {
namespace {

constexpr Duration kShedInterval = seconds(1);
constexpr Duration kResignAfter = seconds(2);
constexpr Duration kAbstainTime = seconds(4);
// If the others can't elect one of their own, each resignation costs the group kAbstainTime.
constexpr Duration kResignInterval = seconds(30);

}  // namespace

Succession::Succession(const Clock& clock, const RaftOptions& options, std::optional<raft::Raft>& raft,
                       const Participation& status)
    : clock_(clock), options_(options), raft_(raft), status_(status) {}

bool Succession::transfer(raft::MemberId to) {
  if (!status_.takes_part() || !raft_->transfer(to, clock_.now())) return false;
  transferred_at_ = clock_.now();
  return true;
}

// Also before it has applied anything: its disk may be too full or too slow for its first entry.
bool Succession::hand_over(const std::vector<uint32_t>& except) {
  if (!status_.takes_part() || !raft_->leads()) return false;
  raft::MemberId best;
  raft::Index match;
  for (const raft::MemberId member : raft_->log().members().voters) {
    const raft::Progress* progress = raft_->progress(member);
    if (member == options_.self || progress == nullptr || progress->silent || progress->match <= match) continue;
    if (!progress->may_lead || progress->confirmed + options_.heartbeat * 3 < clock_.now()) continue;
    if (std::ranges::find(except, member.value) != except.end()) continue;
    best = member;
    match = progress->match;
  }
  return best != raft::MemberId() && transfer(best);
}

// Writes would wait for this disk although the others have them.
bool Succession::hand_over_if_lagging(raft::Index persisted, Time now) {
  const bool behind = raft_->role() == raft::Role::leader && persisted < raft_->commit();
  behind_since_ = behind ? std::min(behind_since_, now) : Time::never();
  if (!behind || now <= behind_since_ + options_.election_timeout) return false;
  // Among overloaded disks the leader's is always behind, since it also reads. A change would only fail overdue writes.
  constexpr Duration kOverloadedAppend = milliseconds(50);
  std::vector<uint32_t> overloaded;
  for (const raft::MemberId member : raft_->log().members().voters) {
    const raft::Progress* progress = raft_->progress(member);
    if (progress != nullptr && progress->latency >= kOverloadedAppend) overloaded.push_back(member.value);
  }
  return hand_over(overloaded);
}

bool Succession::shed(const control::GroupEntry& entry) {
  ASSERT(status_.takes_part());
  ASSERT(raft_->role() == raft::Role::leader);
  // While all are demoted no transfer is tried, so none has failed. A resignation costs an election timeout.
  const bool all_demoted = std::ranges::all_of(raft_->log().members().voters, [this](raft::MemberId member) {
    return member == options_.self || is_demoted(member);
  });
  if (all_demoted || shedding_.last + kResignAfter < clock_.now()) shedding_.since = clock_.now();
  shedding_.last = clock_.now();

  // A transfer needs a follower with the whole log, which a link that drops only large packets never lets it get.
  if (shedding_.since + kResignAfter <= clock_.now() && resign()) return true;

  if (clock_.now() < transferred_at_ + kShedInterval) return false;
  std::vector<uint32_t> except = entry.leaving;
  for (const raft::MemberId member : demoted_members_) except.push_back(member.value);
  return hand_over(except);
}

bool Succession::resign() {
  const raft::Members& members = raft_->log().members();
  const auto responds = [this](raft::MemberId member) {
    const raft::Progress* progress = raft_->progress(member);
    return member != options_.self && progress != nullptr &&
           clock_.now() < progress->confirmed + options_.election_timeout;
  };
  const auto is_successor = [&](raft::MemberId member) {
    return responds(member) && raft_->progress(member)->may_lead && !is_demoted(member);
  };
  const bool others_suffice = members.agreed<int>([&](raft::MemberId member) { return responds(member) ? 1 : 0; }) == 1;
  if (!others_suffice || std::ranges::none_of(members.voters, is_successor)) return false;
  if (clock_.now() < abstains_until_ + kResignInterval) return false;
  raft_->resign(clock_.now());
  abstains_until_ = clock_.now() + kAbstainTime;
  return true;
}

// The election among the others decides safely: its winner has the entry if that can have been committed.
void Succession::note_unreadable(raft::Index index) {
  if (!status_.takes_part() || raft_->role() != raft::Role::leader || index <= raft_->commit()) return;
  if (stuck_.term != raft_->term() || stuck_.commit != raft_->commit())
    stuck_ = {raft_->term(), raft_->commit(), clock_.now()};
  if (stuck_.since + kResignAfter <= clock_.now()) (void)resign();
}

void Succession::note_fitness(raft::MemberId member, bool demoted) {
  if (demoted) {
    demoted_members_.insert(member);
  } else {
    demoted_members_.erase(member);
  }
}

}  // namespace cairn::replica
