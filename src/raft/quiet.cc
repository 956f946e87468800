// Quiet groups: an idle leader replaces its heartbeats by sessions that it shares with other groups (see raft.h).
//
//   awake ── go_quiet ──▶ sending Order::quiet ── all have accepted ──▶ quiet
//     ▲                            │                                      │
//     └──────────────── an entry, a transfer, wake() ─────────────────────┘
#include <algorithm>

#include "base/assert.h"
#include "raft/raft.h"

namespace cairn::raft {

bool Raft::can_go_quiet() const {
  const Index last = log_.last();
  if (!leads() || !may_lead_ || applied_ != last || settled_ != last || ordered_at_ >= last) return false;
  return std::ranges::all_of(progress_, [&](const auto& item) {
    const Progress& progress = item.second;
    if (item.first == self()) return true;
    return progress.match == last && progress.state == Progress::State::stream && !progress.silent;
  });
}

void Raft::go_quiet(Time now) {
  ASSERT(can_go_quiet());
  if (!is_awake()) return;
  quiet_since_ = now;
  quiet_ = progress_.size() == 1;
}

void Raft::wake() {
  if (is_awake()) return;
  quiet_ = false;
  quiet_since_ = Time::never();
  for (auto& [member, progress] : progress_) progress.quiet = false;
}

void Raft::note_quiet(Progress& progress, Time sent, bool accepted) {
  // An earlier order was for a session that may have ended since.
  if (sent < quiet_since_) return;
  progress.quiet = accepted;
  quiet_ = std::ranges::all_of(progress_, [this](auto& item) { return item.first == self() || item.second.quiet; });
}

void Raft::on_session_renewed(MemberId member, Time at) {
  if (role_ == Role::leader) {
    const auto found = progress_.find(member);
    if (found == progress_.end() || !found->second.quiet) return;
    found->second.confirmed = std::max(found->second.confirmed, at);
  } else if (member == leader_ && !has(PlantedBug::quiet_follower_votes)) {
    heard_ = std::max(heard_, at);
    election_at_ = std::max(election_at_, at + options_.election_timeout + jitter_);
  }
}

}  // namespace cairn::raft
