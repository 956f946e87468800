// What Raft's own fault model leaves out: a replica that has lost durable state, and a group that has lost its quorum.
#include "raft/raft.h"

namespace cairn::raft {
namespace {

constexpr int kTimeoutsUntilTermJump = 5;

}  // namespace

void Raft::abstain(Time now) {
  resign(now);
  wake();
  abstains_until_ = Index(UINT64_MAX);
}

// An entry of the leader's own term follows all that was committed in earlier terms.
void Raft::note_append_while_abstaining(const Append& request) {
  if (request.last() < request.commit || log_.term_at(request.last()) != request.term) return;
  // Under load, a goal that moved with each append would never be reached.
  if (log_.term_at(*abstains_until_) != request.term) abstains_until_ = request.last();
  end_abstention_if_durable();
}

void Raft::end_abstention_if_durable() {
  if (abstains() && persisted_ >= *abstains_until_) abstains_until_.reset();
}

// If a voter has lost state unnoticed, it may elect a replica that was away, in a term that had a leader already.
// Different entries would then have the same index and term, and no replica could see that the logs have diverged.
Term Raft::next_term(Time now) {
  const bool was_away = !has_had_leader_ || heard_ + options_.election_timeout * kTimeoutsUntilTermJump < now;
  if (options_.term_jump == 0 || !was_away || log_.last_term() <= Term(1) || is_sole_voter()) return ballot_.term + 1;
  return ballot_.term + 1 + rng_.below(options_.term_jump);
}

void Raft::restart_alone(Term term, Time now) {
  ASSERT(!copying_);
  follow(std::max(term, ballot_.term + 1), {});
  ballot_.vote = self();
  abstains_until_.reset();
  const Members& before = log_.members();
  lead(now, std::make_shared<const Members>(Members{.voters = {self()},
                                                    .leaving = {},
                                                    .learners = {},
                                                    .map_epoch = before.map_epoch,
                                                    .last_hash = before.last_hash}));
  meet_members();
  ASSERT(progress_.size() == 1);
}

}  // namespace cairn::raft
