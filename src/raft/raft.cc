// Terms, votes and the log of a follower. What a leader does is in leader.cc.
#include "raft/raft.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"

namespace cairn::raft {

Raft::Raft(const Options& options, Rng& rng, Ballot ballot, Outline log, Time now)
    : options_(options),
      rng_(rng),
      ballot_(ballot),
      log_(std::move(log)),
      commit_(log_.base()),
      applied_(log_.base()),
      persisted_(log_.last()),
      heard_(now) {
  ASSERT(options.self != MemberId());
  rest(now);
  // A leader that was restarted lets the others go first: they remember more about the writes that were in flight.
  if (ballot_.vote == self()) election_at_ = election_at_ + options_.election_timeout / 2;
}

void Raft::hasten_first_election(bool first, Time now) {
  heard_ = Time{now.ns - options_.election_timeout.ns};
  if (first) election_at_ = now;
}

Duration Raft::random_below(Duration limit) {
  return nanoseconds(static_cast<int64_t>(rng_.below(static_cast<uint64_t>(limit.ns))));
}

// Nobody else holds a lease then: a leader steps down when it commits its own removal.
bool Raft::is_sole_voter() const {
  const Members& members = log_.members();
  return members.voters.size() == 1 && !members.is_joint() && members.votes(self()) && log_.members_since() <= commit_;
}

// Until then somebody else may become the leader.
void Raft::rest(Time now) {
  // Every append comes here, and a random number may cost a system call.
  if (now >= draw_at_) {
    jitter_ = random_below(options_.election_timeout / 2);
    draw_at_ = now + options_.heartbeat / 2;
  }
  election_at_ = now + options_.election_timeout + jitter_;
}

// After a leader that committed nothing, chance decides. Two such replicas could otherwise take turns forever.
bool Raft::goes_by_rank() const {
  return rank_ && role_ == Role::follower && leader_ != MemberId() && log_.term_at(commit_) == ballot_.term;
}

Time Raft::election_due() const {
  if (role_ == Role::leader) return Time::never();
  if (!goes_by_rank()) return election_at_;
  const Duration timeout = options_.election_timeout;
  // The leader's last message reaches the voters at slightly different times.
  if (rank_ == 0U) return heard_ + timeout + timeout / 200;
  const int64_t rank = std::min(rank_.value_or(kLastRank), kLastRank);
  return heard_ + timeout + timeout * 3 / 20 * rank + jitter_ / 10;
}

void Raft::follow(Term term, MemberId leader) {
  ASSERT(term >= ballot_.term);
  if (term > ballot_.term) {
    ballot_ = {.term = term, .vote = {}};
    save_ = true;
  }
  wake();
  role_ = Role::follower;
  leader_ = leader;
  is_first_successor_ = false;
  if (leader != MemberId()) elections_ = 0;
  has_had_leader_ = has_had_leader_ || leader != MemberId();
  transfer_to_ = {};
  progress_.clear();
}

void Raft::tick(Time now) {
  if (role_ == Role::leader) {
    if (transfer_to_ != MemberId() && now >= transfer_until_) {
      transfer_to_ = {};
      if (ordered_at_ == log_.last()) append_own(nullptr);  // voids the order
    }
    for (auto& [member, progress] : progress_) {
      const bool is_away = std::max(progress.confirmed, leading_since_) + options_.election_timeout < now;
      if (member != self() && is_away) progress.silent = true;
    }
    // Those who don't answer may have another leader by now, and clients should look for it.
    if (std::max(confirmed(), leading_since_) + options_.election_timeout < now &&
        !has(PlantedBug::lease_never_expires)) {
      follow(ballot_.term, {});
      rest(now);
    }
    return;
  }
  if (!can_lead() || !log_.may_lead(self(), commit_)) return;
  if (now >= election_due() || is_sole_voter()) campaign(true, false, now);
}

void Raft::campaign(bool trial, bool called, Time now) {
  const Duration overdue = now - (heard_ + options_.election_timeout);
  if (goes_by_rank()) is_first_successor_ = rank_ == 0U;
  if (!trial || overdue >= options_.election_timeout / 2) is_first_successor_ = false;
  wake();
  role_ = Role::candidate;
  leader_ = {};
  trial_ = trial;
  ballots_.clear();
  ballots_[self()] = true;
  // A refused pre-vote or a split vote costs little time. After two elections, slow disks get the whole timeout.
  if (!trial && ++elections_ > 2) {
    rest(now);
  } else if (is_first_successor_) {
    // A voter that heard the leader later still honours the lease. Ask it again before its own turn comes.
    election_at_ = now + std::max(options_.election_timeout / 50, overdue / 4);
  } else {
    election_at_ = now + options_.heartbeat + random_below(options_.heartbeat * 2);
  }
  if (!trial) {
    ballot_ = {.term = next_term(now), .vote = self()};
    save_ = true;
  }
  for (const MemberId member : log_.members().all()) {
    if (member == self() || !log_.members().votes(member)) continue;
    requests_.push_back({.to = member,
                         .what = VoteRequest{.term = trial ? ballot_.term + 1 : ballot_.term,
                                             .from = self(),
                                             .last = log_.last(),
                                             .last_term = log_.last_term(),
                                             .trial = trial,
                                             .called = called}});
  }
  count_votes(called, now);
}

void Raft::count_votes(bool called, Time now) {
  const auto has_said = [this](MemberId member, bool granted) {
    const auto found = ballots_.find(member);
    return found != ballots_.end() && found->second == granted;
  };
  const Members& members = log_.members();
  if (members.agreed<int>([&](MemberId member) { return has_said(member, true) ? 1 : 0; }) == 1) {
    return trial_ ? campaign(false, called, now) : lead(now);
  }
  // Refused by so many that the rest doesn't matter.
  if (members.agreed<int>([&](MemberId member) { return has_said(member, false) ? 0 : 1; }) == 0) {
    role_ = Role::follower;
  }
}

// Only a log that has everything that may have been committed can lead.
bool Raft::is_current(const VoteRequest& request) const {
  if (has(PlantedBug::vote_for_stale_log)) return true;
  if (abstains()) return false;
  return std::pair(request.last_term, request.last) >= std::max(std::pair(log_.last_term(), log_.last()), vote_floor_);
}

VoteReply Raft::on_request(const VoteRequest& request, Time now) {
  const Time contact = role_ == Role::leader ? confirmed() : heard_;
  const bool has_leader = now < contact + options_.election_timeout;
  if (request.term < ballot_.term || (has_leader && !request.called)) return {.term = ballot_.term, .granted = false};
  if (request.trial) return {.term = ballot_.term, .granted = request.term > ballot_.term && is_current(request)};
  if (request.term > ballot_.term) follow(request.term, {});
  const bool free = ballot_.vote == MemberId() || ballot_.vote == request.from;
  if (!free || !is_current(request)) return {.term = ballot_.term, .granted = false};
  if (ballot_.vote != request.from) {
    ballot_.vote = request.from;
    save_ = true;
  }
  rest(now);
  return {.term = ballot_.term, .granted = true};
}

void Raft::on_reply(MemberId from, const VoteRequest& request, const VoteReply& reply, Time now) {
  if (reply.term > ballot_.term) return follow(reply.term, {});
  const Term asked = trial_ ? ballot_.term + 1 : ballot_.term;
  if (role_ != Role::candidate || request.trial != trial_ || request.term != asked) return;
  ballots_[from] = reply.granted;
  count_votes(request.called, now);
}

void Raft::note_commit(Index commit, Index settled) {
  commit_ = std::max(commit_, std::min(commit, log_.last()));
  raise_settled(std::min(settled, log_.last()));
}

void Raft::raise_settled(Index settled) {
  if (settled <= settled_) return;
  settled_ = settled;
  settled_term_ = log_.term_at(settled).value_or(Term());
}

HeartbeatReply Raft::on_request(const Heartbeat& request, Time now) {
  if (request.term < ballot_.term) return {.term = ballot_.term, .commit = std::min(commit_, persisted_)};
  follow(request.term, request.from);
  heard_ = now;
  rest(now);
  const bool copy = request.order == Heartbeat::Order::copy;
  // The leader names only entries that this replica has acknowledged.
  if (!copying_ && !abstains() && request.commit > std::max(log_.last(), vote_floor_.second)) abstain(now);
  if (abstains()) {
    // The leader may be wrong about this log, so only an append can commit more of it.
  } else if (!copy) {
    note_commit(request.commit, request.settled);
  } else {
    // The more of its own log it applies, the less is left to copy. Equal terms at one index mean equal logs up to it.
    const bool is_shared = request.settled_term != Term() && log_.term_at(request.settled) == request.settled_term;
    note_commit(is_shared ? std::max(request.commit, request.settled) : request.commit, {});
  }
  // One that only didn't know yet how far this log goes takes it back at once.
  must_copy_ = copy && asked_to_copy_;
  asked_to_copy_ = copy;
  whole_members_ = request.whole;
  const bool ordered = request.order == Heartbeat::Order::take_over && log_.last() == request.commit;
  if (ordered && can_lead() && log_.may_lead(self(), commit_)) campaign(false, true, now);
  quiet_ = request.order == Heartbeat::Order::quiet && can_lead() && log_.last() == request.commit &&
           applied_ == request.commit;
  return {.term = ballot_.term,
          .commit = std::min(commit_, persisted_),
          .may_lead = can_lead(),
          .copying = copying_,
          .quiet = quiet_,
          .abstains = abstains()};
}

// Where the logs may still be the same: before the term that differs, since one term has one leader.
AppendReply Raft::refuse(const Append& request) const {
  Index at = log_.last();
  if (request.prev <= at) {
    at = request.prev;
    const auto term = log_.term_at(at);
    while (at > std::max(commit_, log_.base()) && log_.term_at(at) == term) at = at - 1;
  }
  return {.term = ballot_.term, .taken = false, .last = at};
}

Raft::Taken Raft::on_request(const Append& request, Time now) {
  if (request.term < ballot_.term) {
    return {.reply = {.term = ballot_.term, .taken = false, .last = log_.last()}};
  }
  follow(request.term, request.from);
  heard_ = now;
  rest(now);
  // What is applied here is committed, so the leader has the same.
  size_t known = request.prev < log_.base() ? std::min(log_.base() - request.prev, request.entries.size()) : 0;
  const Term prev_term = known > 0 ? request.entries[known - 1].term : request.prev_term;
  const Index prev = request.prev + known;
  if (prev >= log_.base() && log_.term_at(prev) != prev_term) {
    return {.reply = refuse(request), .contradicts = prev <= commit_};
  }
  // Terms never decrease along a log.
  if (prev < log_.base() && log_.term_at(log_.base()) < prev_term)
    return {.reply = refuse(request), .contradicts = true};
  must_copy_ = asked_to_copy_ = false;
  Taken taken{.reply = {.term = ballot_.term, .taken = true, .last = request.last()}};
  while (known < request.entries.size() && log_.term_at(request.prev + known + 1) == request.entries[known].term) {
    ++known;
  }
  if (known < request.entries.size()) {
    taken.first = request.prev + known + 1;
    if (taken.first <= log_.last()) {
      if (taken.first <= commit_) return {.reply = refuse(request), .contradicts = true};
      log_.cut(taken.first);
      persisted_ = std::min(persisted_, taken.first - 1);
      taken.cut = true;
    }
    for (; known < request.entries.size(); ++known) log_.append(request.entries[known]);
  }
  // Behind the request's last entry the logs may differ.
  note_commit(std::min(request.commit, request.last()), std::min(request.settled, request.last()));
  if (abstains()) note_append_while_abstaining(request);
  return taken;
}

void Raft::restore(Index base, Term base_term, Members members) {
  ASSERT(role_ == Role::follower);
  log_ = Outline(base, base_term, std::move(members));
  commit_ = applied_ = persisted_ = base;
  copying_ = false;
  must_copy_ = asked_to_copy_ = false;
}

Raft::Output Raft::take(Time now) {
  Time again_at = Time::never();
  if (role_ == Role::leader) {
    if (!is_awake() && !can_go_quiet()) wake();
    again_at = send_appends(now);
    send_heartbeats(now);
  }
  Output output{.save = save_ ? std::optional(ballot_) : std::nullopt,
                .requests = std::exchange(requests_, {}),
                .own = std::exchange(own_, {}),
                .again_at = again_at};
  save_ = false;
  return output;
}

}  // namespace cairn::raft
