// The sessions of a quiet group, by the rules in raft.h. Their ends are never announced.
#include "raft/testing/group.h"

namespace cairn::raft {
namespace {

constexpr Duration kRenewalInterval = milliseconds(400);
constexpr Duration kSessionTimeout = milliseconds(800);

}  // namespace

bool Group::go_quiet(MemberId id) {
  Replica& leader = at(id);
  if (leader.raft == nullptr || !leader.raft->can_go_quiet()) return false;
  end_sessions(leader);
  for (const MemberId member : leader.raft->log().members().all()) {
    if (member == id || leader.sessions.contains(member)) continue;
    leader.sessions[member] = {.id = ++last_session_, .renewed = now_at(leader)};
    later(kRenewalInterval, [=, this, session = last_session_] { renew(id, member, session); });
  }
  leader.raft->go_quiet(now_at(leader));
  return true;
}

void Group::accept_session(Replica& follower, const Heartbeat& order) {
  follower.sessions = {{order.from, {.id = order.session, .renewed = now_at(follower)}}};
  follower.sessions_of = {follower.raft->term(), follower.raft->role()};
}

void Group::end_sessions(Replica& replica) {
  const std::pair now(replica.raft->term(), replica.raft->role());
  const bool changed = std::exchange(replica.sessions_of, now) != now;
  const auto has_ended = [&](const auto& item) {
    return changed || item.second.renewed + kSessionTimeout <= now_at(replica);
  };
  if (std::erase_if(replica.sessions, has_ended) > 0) replica.raft->wake();
}

void Group::renew(MemberId leader, MemberId follower, uint64_t session) {
  const auto is_open = [this, session](MemberId here, MemberId there) {
    if (!replicas_.contains(here) || at(here).raft == nullptr) return false;
    end_sessions(at(here));
    const auto found = at(here).sessions.find(there);
    return found != at(here).sessions.end() && found->second.id == session;
  };
  const auto note = [this](MemberId here, MemberId there, Time time) {
    at(here).sessions[there].renewed = std::max(at(here).sessions[there].renewed, time);
    at(here).raft->on_session_renewed(there, time);
  };
  if (!is_open(leader, follower)) return;
  later(kRenewalInterval, [=, this] { renew(leader, follower, session); });
  if (!passes(leader, follower)) return;
  later(delay(), [=, this, sent = now_at(at(leader))] {
    if (!is_open(follower, leader)) return;
    note(follower, leader, now_at(at(follower)));
    if (!passes(leader, follower)) return;
    later(delay(), [=] {
      if (is_open(leader, follower)) note(leader, follower, sent);
    });
  });
}

}  // namespace cairn::raft
