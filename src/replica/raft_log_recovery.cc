// A replica whose group has lost acknowledged state: it restarts the group when the map says so, and it never lets a
// leader overwrite entries that it knows to be committed.
#include "base/log.h"
#include "replica/raft_log.h"

namespace cairn::replica {
namespace {

constexpr Duration kCommitSaveInterval = seconds(1);
constexpr Duration kTermsTimeout = seconds(2);

// Above every term that the lost replicas can have reached, and higher for each later recovery.
raft::Term first_term_after(uint64_t recovery_epoch) { return raft::Term(recovery_epoch << 24); }

}  // namespace

void RaftLog::abstain() {
  raft_->abstain(now());
  end_sessions();
}

void RaftLog::follow_recovery(const control::GroupEntry& entry) {
  if (entry.survivor != options_.self.value || !has_state() || peers_.gate().closed) return;
  const raft::Term term = first_term_after(entry.recovered);
  if (raft_->log().last_term() >= term) return;
  LOG(warn, "group {}: member {} restarts the group after entry {}", group_.value, options_.self.value,
      raft_->log().last().value);
  diverged_ = false;
  raft_->restart_alone(term, now());
  act();
}

bool RaftLog::note_term(raft::Index index) {
  if (peers_.cluster_format() < control::kRecoveryFormat || index == raft::Index()) return false;
  return state_.terms.note(index, *raft_->log().term_at(index), raft_->settled());
}

// An entry of the leader's term was accepted only after a comparison of the logs.
bool RaftLog::shares_leaders_history() const {
  return raft_->log().last_term() == raft_->term() || compared_term_ == raft_->term() ||
         peers_.cluster_format() < control::kRecoveryFormat;
}

void RaftLog::guard_history() {
  // While a member lacks entries, one more that loses them could elect a leader without them. This replica must then
  // know that they were committed, also after a crash.
  const raft::Index applied = std::exchange(applied_at_tick_, raft::Index(applied_.level()));
  const bool all_follow =
      raft_->role() == raft::Role::follower && raft_->whole_members() >= raft_->log().members().voters.size();
  if (!all_follow && std::max(raft_->settled(), state_.committed) < applied &&
      commit_saved_at_ + kCommitSaveInterval <= now()) {
    commit_saved_at_ = now();
    save_commit_index();
  }
  if (raft_->leader() == raft::MemberId() || shares_leaders_history() || std::exchange(comparing_history_, true))
    return;
  scope_.spawn(&RaftLog::compare_history, this, raft_->leader(), raft_->term());
}

// For a leader whose log does not reach back to this one, so that no append compares them.
Task<void> RaftLog::compare_history(raft::MemberId leader, raft::Term term) {
  Result<srpc::Message<srpc::None>> reply = Error(Errc::unavailable);
  if (const auto channel = peers_.channel_to(group_, leader)) {
    reply = co_await (*channel)->call<methods::RaftTerms>(
        {.meta = {.group = group_.value, .to = leader.value, .from = options_.self.value}},
        {.deadline = loop_.now() + kTermsTimeout, .cancel = scope_.token()});
  }
  comparing_history_ = false;
  if (!reply || !takes_part() || raft_->term() != term) co_return;
  std::string_view bytes = reply->tail;
  const Result<TermHistory> history = TermHistory::decode(bytes);
  if (!history) co_return;
  if (history->excludes(raft_->commit(), *raft_->log().term_at(raft_->commit()))) co_return diverge();
  compared_term_ = term;
}

void RaftLog::diverge() {
  LOG(error, "group {}: member {} has committed entries that the leader lacks, and keeps them; see cairn health",
      group_.value, options_.self.value);
  diverged_ = true;
  end_sessions();
  end_proposals(Errc::closed);
  asked_.set();
}

}  // namespace cairn::replica
