#include "replica/writes/proposals.h"

namespace cairn::replica {

Proposals::Proposal::Proposal(Proposals& owner, raft::Index index, const WriteContext& write)
    : owner_(owner), index_(index), term_(owner.raft_->term()), write_(write), cancel_(write.cancel, &on_cancel, this) {
  owner_.undecided_.push_back(*this);
  if (write.arrived != Time::never()) owner_.last_measured_ = index;
}

void Proposals::Proposal::decide(Errc result) {
  owner_.undecided_.erase(owner_.undecided_.iterator_to(*this));
  cancel_.reset();
  result_ = result;
  if (handle_) owner_.loop_.post(handle_);
}

void Proposals::Proposal::abandon(Errc reason) {
  if (owner_.raft_->role() == raft::Role::leader && owner_.raft_->term() == term_) {
    owner_.abandoned_ = std::max(owner_.abandoned_, index_);
    ++owner_.abandonments_;
  }
  decide(reason);
}

// Only a deadline is honoured at once. Other callers wait for the next tick: as a rule the entry is applied by then,
// and nobody is held up by it.
void Proposals::Proposal::on_cancel(void* self) {
  auto& proposal = *static_cast<Proposal*>(self);
  if (proposal.write_.cancel.reason() == Errc::timed_out) proposal.abandon(Errc::timed_out);
}

void Proposals::stamp_durable(raft::Index index) {
  for (const Proposal& proposal : undecided_) {
    if (proposal.index_ > index) return;
    proposal.write_.durable = std::min(proposal.write_.durable, loop_.now());
  }
}

void Proposals::settle(raft::Index applied) {
  while (!empty()) {
    Proposal& first = undecided_.front();
    // After an entry of a later term, none of an earlier term can follow.
    const auto term = raft_->log().term_at(applied);
    if (first.index_ > applied && !(term && first.term_ < *term)) return;
    const bool took_effect = first.index_ <= applied && raft_->log().term_at(first.index_) == first.term_;
    first.decide(took_effect ? Errc::ok : Errc::unavailable);
  }
}

void Proposals::abandon_hopeless() {
  for (auto at = undecided_.begin(); at != undecided_.end();) {
    Proposal& proposal = *at++;
    if (proposal.write_.cancel.cancelled()) {
      proposal.abandon(proposal.write_.cancel.reason());
    } else if (raft_->role() != raft::Role::leader && proposal.write_.tag.is_set()) {
      proposal.abandon(Errc::closed);
    }
  }
}

void Proposals::end_all(Errc reason) {
  while (!empty()) undecided_.front().decide(reason);
}

}  // namespace cairn::replica
