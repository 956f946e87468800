#include "replica/recovery/history_guard.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/status.h"
#include "base/time.h"

namespace cairn::replica {
namespace {

constexpr Duration kTermsTimeout = seconds(2);

}  // namespace

HistoryGuard::HistoryGuard(Loop& loop, Peers& peers, engine::GroupId group, std::optional<raft::Raft>& raft,
                           const Participation& status, Scope& scope, Listener& listener)
    : loop_(loop), peers_(peers), group_(group), raft_(raft), status_(status), scope_(scope), listener_(listener) {}

// An entry of the leader's term was accepted only after a comparison of the logs.
bool HistoryGuard::shares_leaders_history() const {
  return raft_->log().last_term() == raft_->term() || compared_term_ == raft_->term();
}

bool HistoryGuard::must_save_commit(raft::Index applied, raft::Index saved) {
  // While a member lacks entries, one more that loses them could elect a leader without them. This replica must then
  // know that they were committed, also after a crash.
  const raft::Index applied_before = std::exchange(applied_at_tick_, applied);
  const bool all_follow =
      raft_->role() == raft::Role::follower && raft_->whole_members() >= raft_->log().members().voters.size();
  return !all_follow && std::max(raft_->settled(), saved) < applied_before;
}

void HistoryGuard::check_leader() {
  if (raft_->leader() == raft::MemberId() || shares_leaders_history() || std::exchange(comparing_history_, true))
    return;
  scope_.spawn(&HistoryGuard::compare_history, this, raft_->leader(), raft_->term());
}

// For a leader whose log does not reach back to this one, so that no append compares them.
Task<void> HistoryGuard::compare_history(raft::MemberId leader, raft::Term term) {
  Result<srpc::Message<srpc::None>> reply = Error(Errc::unavailable);
  if (const auto channel = peers_.channel_to(group_, leader)) {
    reply = co_await (*channel)->call<methods::RaftTerms>(
        {.meta = {.group = group_.value, .to = leader.value, .from = raft_->self().value}},
        {.deadline = loop_.now() + kTermsTimeout, .cancel = scope_.token()});
  }
  ASSERT(comparing_history_);
  comparing_history_ = false;
  if (!reply || !status_.takes_part() || raft_->term() != term) co_return;
  std::string_view bytes = reply->tail;
  const Result<TermHistory> history = TermHistory::decode(bytes);
  if (!history) co_return;
  if (history->excludes(guarded_index(), *raft_->log().term_at(guarded_index()))) co_return listener_.on_diverged();
  compared_term_ = term;
}

raft::Index HistoryGuard::guarded_index() const {
  return std::max(raft_->commit(), std::min(guarded_tail_, raft_->log().last()));
}

bool HistoryGuard::replaces_guarded_tail(const raft::Append& request) const {
  const raft::Index at = std::min(guarded_index(), request.last());
  if (request.term < raft_->term() || at < request.prev) return false;
  const std::optional<raft::Term> own = raft_->log().term_at(at);
  return own && *own != (at == request.prev ? request.prev_term : request.entries[at - request.prev - 1].term);
}

}  // namespace cairn::replica
