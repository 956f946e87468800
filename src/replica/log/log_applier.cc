#include "replica/log/log_applier.h"

#include <fmt/format.h>

#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "reactor/backoff.h"
#include "replica/peers/entry_frames.h"
#include "replica/solo_log.h"
#include "replica/storage/replica_state.h"

namespace cairn::replica {
namespace {

// The commit index is saved when a group's replay would hold more than 1/kReplayShare of the shard's free space.
constexpr uint64_t kReplayShare = 16;
constexpr Duration kSplitRetry = milliseconds(500);

// As if it had been copied at entry 1, so that a member without any state is behind the log and copies, too.
ReplicaState state_of_child(raft::MemberId self, const raft::Members& of_parent, engine::Index first) {
  ReplicaState state;
  state.self = self;
  state.map_epoch = of_parent.map_epoch;
  state.ballot.term = state.begin_term = raft::Term(SoloLog::kTerm.value);
  state.begin_local = first;
  state.begin = state.copied_until = state.committed = raft::Index(1);
  state.members = {.voters = of_parent.voters, .leaving = {}, .learners = {}, .map_epoch = of_parent.map_epoch};
  return state;
}

}  // namespace

LogApplier::LogApplier(engine::Shard& shard, StateMachine& machine, engine::GroupId group, const RaftOptions& options,
                       std::optional<raft::Raft>& raft, const Participation& status, StateStore& state,
                       LogWriter& writer, LocalLog& log, LogRetention& retention, WriteAttempts& attempts,
                       Proposals& proposals, Scope& scope, Listener& listener)
    : shard_(shard),
      machine_(machine),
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
      scope_(scope),
      listener_(listener) {}

// The usual case needs no coroutine.
void LogApplier::apply_chunks() {
  while (can_apply()) {
    const raft::Index next = log_.applied() + 1;
    const engine::Entry& entry = log_.at(next).entry;
    if (!engine::is_of_chunk(entry.kind)) return scope_.spawn(&LogApplier::apply, this);
    if (entry.kind == engine::EntryKind::chunk_clone) last_clone_ = next;
    machine_.apply_to_chunk(entry.index);
    note_applied();
  }
}

Task<void> LogApplier::apply() {
  busy_ = true;
  while (can_apply()) {
    const raft::Index next = log_.applied() + 1;
    if (Result<void> applied = co_await apply_next(next); !applied) {
      if (!status_.is_stopping())
        listener_.on_apply_failed(std::move(applied).error().with_context(fmt::format("entry {}", next.value)));
      break;
    }
    note_applied();
    if (std::exchange(splitting_, std::nullopt) && options_.on_split) options_.on_split();
  }
  busy_ = false;
}

Task<Result<void>> LogApplier::apply_next(raft::Index next) {
  ASSERT(next == log_.applied() + 1);
  ASSERT(next <= raft_->commit());
  const engine::Entry& entry = log_.at(next).entry;
  Committed committed{.index = entry.index, .kind = entry.kind, .body = {}};
  if (entry.kind == engine::EntryKind::kv_batch) committed.body = entry.body;
  if (entry.kind == engine::EntryKind::chunk_clone) last_clone_ = next;
  if (entry.kind == engine::EntryKind::noop && !entry.body.empty()) {
    CO_TRY(raft::Members members, raft::Members::decode(entry.body));
    if (members.child != 0) CO_TRY(co_await apply_split(next, members));
    // The shard may forget the entry from then on.
    state_.set_members(std::move(members));
    state_.save();
    CO_TRY(co_await state_.saved());
  }
  co_return co_await machine_.apply(std::move(committed));
}

Task<Result<void>> LogApplier::apply_split(raft::Index index, raft::Members members) {
  const engine::GroupId child(members.child);
  last_clone_ = index;  // a copy that ends across a split would lack chunks of the child
  if (shard_.split_children().contains(child)) co_return Result<void>{};
  splitting_ = child;
  listener_.on_split_begun();
  // After a crash, the rest of the split must be done before this replica copies anything or lets others copy.
  state_.set_committed(index);
  state_.save();
  CO_TRY(co_await state_.saved());
  const auto state = [&](engine::Index first) { return state_of_child(options_.self, members, first).encode(); };
  const engine::Split split{.parent = group_, .child = child, .first_hash = members.last_hash + 1, .state = state};
  co_return co_await retry(
      scope_.loop(), {kSplitRetry}, Time::never(), scope_.token(), [&] { return shard_.split(split); },
      [this](Errc code) { return (code == Errc::no_space || code == Errc::busy) && !status_.is_stopping(); });
}

bool LogApplier::is_in_split() const {
  // A later membership shows that the split is committed, and its new members must not get the child's chunks.
  const raft::Members& latest = raft_->log().members();
  return splitting_ || (latest.last_hash < state_->members.last_hash && latest.child == 0);
}

// Perhaps several: those whose effects the checkpoint had already.
void LogApplier::note_applied() {
  const raft::Index applied = state_->of_group(shard_.applied_index(group_));
  bool has_new_term = false;
  for (raft::Index at = log_.applied() + 1; at <= applied; ++at) {
    has_new_term |= state_.note_term(*raft_, at);
    if (!raft_->has(raft::PlantedBug::forget_applied_writes)) attempts_.record(log_.at(at).id, at);
    const engine::Entry& entry = log_.at(at).entry;
    if (!engine::is_of_chunk(entry.kind)) continue;
    replay_bytes_ += has_payload(entry.kind) ? entry.length + engine::kUnitBytes : engine::kChunkBytes;
  }
  if (log_.applied() < proposals_.last_abandoned()) listener_.on_abandoned_progress();
  proposals_.settle(applied);
  raft_->applied(applied);
  log_.note_applied(applied);
  if (has_new_term || replay_bytes_ > shard_.usage().free_bytes / kReplayShare) save_commit_index();
  retention_.trim();
}

// After a restart, entries hold space and free none until they are known to be committed. If all replicas restart, that
// takes a quorum that stores what was in flight, and so needs space. No response waits for this record.
void LogApplier::save_commit_index() {
  replay_bytes_ = 0;
  state_.save_commit_index(log_.applied());
}

void LogApplier::unpin_journal() {
  if (status_.has_state() && !busy_ && shard_.pins_journal(group_)) scope_.spawn(&LogApplier::rewrite_pending, this);
}

// Without a quorum, this group's entries would keep the shard's other groups from writing.
Task<void> LogApplier::rewrite_pending() {
  if (scope_.loop().now() < next_rewrite_) co_return;
  ASSERT(!busy_);
  busy_ = true;
  const Result<void> done = co_await writer_.rewrite_pending();
  busy_ = false;
  if (!done && done.code() != Errc::busy) {
    LOG(warn, "group {} waits for a quorum, and may fill the shard's journal: {}", group_.value,
        done.error().message());
    next_rewrite_ = scope_.loop().now() + seconds(10);
  }
  apply_chunks();
}

}  // namespace cairn::replica
