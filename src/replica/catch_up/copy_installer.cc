#include "replica/catch_up/copy_installer.h"

#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "replica/peers/entry_frames.h"
#include "replica/storage/startup.h"
#include "replica/writes/follower_space.h"

namespace cairn::replica {
namespace {

constexpr Duration kStarvedTime = seconds(2);

}  // namespace

CopyInstaller::CopyInstaller(Loop& loop, const Clock& clock, engine::Shard& shard, engine::GroupId group,
                             const RaftOptions& options, std::optional<raft::Raft>& raft, Participation& status,
                             StateStore& state, LogWriter& writer, LocalLog& log, LogRetention& retention,
                             WriteAttempts& attempts, Proposals& proposals, HistoryGuard& guard, CorruptKeys& keys)
    : loop_(loop),
      clock_(clock),
      shard_(shard),
      group_(group),
      options_(options),
      raft_(raft),
      status_(status),
      state_(state),
      writer_(writer),
      log_(log),
      retention_(retention),
      attempts_(attempts),
      proposals_(proposals),
      guard_(guard),
      keys_(keys) {}

bool CopyInstaller::must_copy() const {
  // Orders that the leader sent before it learned of a copy's end still arrive after it.
  const bool ordered =
      raft_->must_copy() && guard_.shares_leaders_history() && copied_at_ + options_.election_timeout < clock_.now();
  return (state_->copying || ordered || must_compare_keys_ || is_starved()) && status_.is_running() && shard_.health();
}

// The group has gone on without this follower, whose next entry finds no space. Deletes that would make some stand
// behind that entry; a copy takes them first.
bool CopyInstaller::is_starved() const {
  return writer_.waiting_since() + kStarvedTime < loop_.now() && raft_->role() == raft::Role::follower &&
         raft_->commit() > log_.persisted() && room_for_clients(shard_.usage()) == 0;
}

Task<Result<bool>> CopyInstaller::begin() {
  CO_TRY(status_.health());
  if (state_->copying) {
    // One that was interrupted, or a replica that has nothing yet.
    state_.save();
    CO_TRY(co_await state_.saved());
    co_return true;
  }
  CO_TRY(co_await log_.until_applied(applicable()));
  if (!must_copy()) co_return false;
  CO_TRY(co_await stop_applying());
  co_return true;
}

// A leader has acknowledged none of its own entries beyond its commit index.
bool CopyInstaller::may_have_unapplied_acknowledged_data(raft::Term own_term) const {
  for (raft::Index at = std::max(applicable(), log_.applied()) + 1; at <= log_.persisted(); ++at) {
    const engine::Entry& entry = log_.at(at).entry;
    if (has_payload(entry.kind) && entry.term.value != own_term.value) return true;
  }
  return false;
}

// Raft must not take the kept entries for committed: the term history would then report a divergence if one is not.
Task<Result<void>> CopyInstaller::leave(raft::Term own_term) {
  // An append in flight may replace the last entries, so stop_applying() must not wait once they are collected.
  while (log_.applied() < applicable()) {
    CO_TRY(co_await log_.until_applied(applicable()));
  }
  if (!may_have_unapplied_acknowledged_data(own_term)) co_return co_await stop_applying();
  std::vector<Committed> entries;
  for (raft::Index at = log_.applied() + 1; at <= log_.persisted(); ++at) {
    const engine::Entry& entry = log_.at(at).entry;
    entries.push_back({.index = entry.index, .kind = entry.kind, .body = entry.body});
  }
  CO_TRY(co_await stop_applying(log_.persisted()));
  kept_entries_ = std::move(entries);
  co_return Result<void>{};
}

Task<void> CopyInstaller::apply_kept_entries(StateMachine* machine) {
  std::vector<Committed> entries = std::exchange(kept_entries_, {});
  for (Committed& entry : entries) {
    const engine::Index index = entry.index;
    if (index <= shard_.applied_index(group_)) continue;
    const Result<void> applied = co_await machine->apply(std::move(entry));
    if (applied) continue;
    LOG(warn, "group {}: a dropped replica can't apply its last entries: {}", group_.value,
        applied.error().to_string());
    // They would pin the journal. The audit sees that the copy is behind its saved state, and treats it as stale.
    shard_.truncate(group_, index);
    break;
  }
}

// What the group has agreed on is applied first. The indexes of the rest will be those of entries that bring the copy.
Task<Result<void>> CopyInstaller::stop_applying(raft::Index keep_until) {
  while (log_.applied() < applicable()) {
    CO_TRY(co_await log_.until_applied(applicable()));
  }
  raft_->begin_copy();
  raft_->resign(clock_.now());
  CopyProgress progress{.finished_until = CopyProgress::kAllFinished};
  progress.seen = progress.since = std::max(log_.applied(), keep_until);
  if (progress.since > raft::Index()) progress.scan = CopyProgress::Scan::none;
  if (std::exchange(must_compare_keys_, false)) progress.scan = CopyProgress::Scan::keys;
  // From here on, no entry is accepted or applied.
  state_.begin_copy(raft_->log(), shard_.applied_index(group_) + (progress.since - log_.applied()), progress);
  log_.interrupt_waits({}, Errc::unavailable);
  proposals_.end_all(Errc::closed);
  raft_->set_vote_floor(state_->floor_term, state_->floor);
  guard_.release_tail();
  state_.save();
  CO_TRY(co_await state_.saved());
  writer_.cut(state_->begin_local + 1);
  co_await writer_.settle();
  CO_TRY(status_.health());
  log_.clear_window(raft_->log().last());
  co_return Result<void>{};
}

Task<Result<void>> CopyInstaller::note_progress(CopyProgress progress) {
  ASSERT(state_->copying);
  CO_TRY(status_.health());
  state_.set_progress(progress);
  state_.save();
  co_return co_await state_.saved();
}

Task<Result<void>> CopyInstaller::end(CopiedState copied) {
  ASSERT(state_->copying);
  CO_TRY(status_.health());
  status_.begin_restore();
  state_.end_copy(copied, shard_.applied_index(group_));
  state_.save();
  CO_TRY(co_await state_.saved());
  raft_->resign(clock_.now());
  raft_->restore(copied.index, copied.term, std::move(copied.members));
  (void)state_.note_term(*raft_, copied.index);
  retention_.restart_at(copied.index);
  attempts_.widen_gap(copied.index);
  proposals_.truncate({});
  log_.restart_at(copied.index);
  status_.end_restore();
  members_after_recovery_.reset();
  keys_.note_copy_ended();
  copied_at_ = clock_.now();
  LOG(info, "group {}: member {} has copied the state up to entry {}", group_.value, options_.self.value,
      copied.index.value);
  if (state_->members.last_hash != UINT32_MAX && options_.on_split) options_.on_split();
  co_return Result<void>{};
}

bool CopyInstaller::request_key_comparison() {
  const bool can_be_spared = raft_->role() == raft::Role::follower && raft_->leader() != raft::MemberId() &&
                             raft_->whole_members() >= raft_->log().members().all().size();
  if (!status_.takes_part() || !can_be_spared || !guard_.shares_leaders_history()) return false;
  must_compare_keys_ = true;
  return true;
}

void CopyInstaller::finish_alone(const control::GroupEntry& entry) {
  ASSERT(state_->copying);
  // A new replica has copied no chunks that an earlier split has given away.
  const uint32_t last_hash = state_->members.voters.empty() ? entry.range.last : state_->members.last_hash;
  members_after_recovery_ = {.voters = {options_.self}, .leaving = {}, .learners = {}, .last_hash = last_hash};
}

}  // namespace cairn::replica
