// What a replica remembers about keys that a state copy could not read, on its own side or on the leader's.
#include <utility>

#include "replica/raft_log.h"

namespace cairn::replica {
namespace {

// Longer than a leader with corrupt keys needs to pass the leadership on, if it can.
constexpr Duration kBlockedAfter = seconds(3);

}  // namespace

Task<Result<void>> RaftLog::suspect_keys(KeyRange range) {
  if (failed_) co_return *failed_;
  if (peers_.cluster_format() < control::kRecoveryFormat) {
    co_return Error(Errc::corrupt, "this replica has corrupt keys, and can skip them only after cairn cluster upgrade");
  }
  state_.suspect_keys.add(std::move(range));
  save_state();
  co_return co_await saved_.reach(saves_);
}

void RaftLog::compare_keys_again() {
  const bool can_be_spared = raft_->role() == raft::Role::follower && raft_->leader() != raft::MemberId() &&
                             raft_->whole_members() >= raft_->log().members().all().size();
  if (!takes_part() || !can_be_spared || !shares_leaders_history()) return;
  must_compare_keys_ = true;
  raft_->wake();
  end_sessions();
}

void RaftLog::note_leader_lacks_keys(bool lacks) {
  if (!lacks) return leader_lacks_keys_.reset();
  if (!leader_lacks_keys_ || leader_lacks_keys_->first != raft_->term())
    leader_lacks_keys_.emplace(raft_->term(), now());
}

bool RaftLog::is_copy_blocked() const {
  return leader_lacks_keys_ && !accepts_key_loss_ && leader_lacks_keys_->first == raft_->term() &&
         leader_lacks_keys_->second + kBlockedAfter < now() && raft_->has_leader(now());
}

}  // namespace cairn::replica
