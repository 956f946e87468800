// Raft: the protocol of one replica of a group as a pure state machine: no clock, no network, no disk. Whoever drives
// it hands in the time and what happened, and does what take() says. (Ongaro and Ousterhout, "In search of an
// understandable consensus algorithm"; sections 4 and 6 of Ongaro's thesis for members and reads.)
//
//        requests of others ──▶ on_request ──▶ the reply
//   answers to our requests ──▶ on_reply, on_lost
//                      time ──▶ tick
//             a new command ──▶ propose ─────▶ its place in the log      commit() says how far the log is agreed on
//        the disk has it    ──▶ persisted
//                                 └──▶ take(): a ballot to save, requests to send, entries of its own to persist
//
// The order that the driver keeps:
//   - Requests and replies leave when every ballot that take() gave before is durable. A replica that forgets its vote
//     could help two leaders to the same term.
//   - A reply to an Append with `taken` leaves when everything up to its `last` is durable.
//   - Entries are persisted in the order of their indexes, after the ballots taken before them.
//
// A leader is followed for as long as it is heard, and one that a majority doesn't answer steps down. So while it is
// answered nobody else leads, and it may read without asking: until `lease` after the moment at which a request left
// that a majority has answered. This holds if the clocks of two members differ in speed by less than 5 %.
//
// An idle group can go quiet (quiet.cc): the leader sends no heartbeats, and no member needs ticks. The driver then
// renews one session for all groups between two processes, and each renewal counts as a heartbeat. It keeps these
// rules:
//   - A follower that has accepted Order::quiet is told of each renewal before that is answered, also when it is awake.
//   - A member ends its sessions when its term or role changes, and when it stops.
//   - A member whose session ends or expires is woken up.
#pragma once

#include <boost/container/flat_map.hpp>
#include <boost/container/small_vector.hpp>
#include <cstdint>
#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "base/time.h"
#include "raft/messages.h"
#include "raft/outline.h"
#include "raft/planted_bug.h"
#include "raft/progress.h"
#include "raft/types.h"

namespace cairn::raft {

enum class Role : uint8_t { follower, candidate, leader };

// Must survive a crash.
struct Ballot {
  Term term;
  MemberId vote;  // in that term; 0: none
  bool operator==(const Ballot&) const = default;
};

class Raft {
 public:
  struct Options {
    MemberId self;
    // Without a leader for so long, or up to half as long again, a replica wants to become one.
    Duration election_timeout = seconds(1);
    Duration heartbeat = milliseconds(150);
    // Of one Append, which has at least one entry, whatever its size.
    uint32_t append_entries = 48;
    uint32_t append_bytes = 1 << 20;
    // On their way to one member.
    uint32_t appends_in_flight = 64;
    uint64_t bytes_in_flight = uint64_t{8} << 20;
    PlantedBug bug = PlantedBug::none;
    // An election after a long time without a leader skips up to so many terms; see next_term().
    uint32_t term_jump = 0;
    // While entries come one at a time, the followers that a quorum does not need get at most one Append in this time.
    Duration spare_interval{};
  };

  // What the replica knows when it starts: its ballot, and its log from the last applied entry on. `rng` outlives it.
  Raft(const Options& options, Rng& rng, Ballot ballot, Outline log, Time now);

  // --- What others ask ---
  VoteReply on_request(const VoteRequest& request, Time now);
  HeartbeatReply on_request(const Heartbeat& request, Time now);
  struct Taken {
    AppendReply reply;
    // The request's entries from this index on are new here, and are to be persisted. 0: none.
    Index first{};
    // Entries from `first` on that the replica had are no longer in the log.
    bool cut = false;
    // The leader has something else where this replica has applied an entry: it can't go on with the state it has.
    bool contradicts = false;
  };
  Taken on_request(const Append& request, Time now);

  // --- What became of requests; `sent`: when the request left ---
  void on_reply(MemberId from, const VoteRequest& request, const VoteReply& reply, Time now);
  void on_reply(MemberId from, const Heartbeat& request, Time sent, const HeartbeatReply& reply);
  void on_reply(MemberId from, const Append& request, Time sent, const AppendReply& reply, Time now);
  // It will never be answered. Lost votes and heartbeats needn't be told: there will be others.
  void on_lost(MemberId from, const Append& request);
  // The request was not sent, because this replica can't read its entry `index`.
  void on_unreadable(MemberId to, const Append& request, Index index);

  // --- What happens here ---
  // At least every heartbeat.
  void tick(Time now);
  // A tick from this time on starts a pre-vote.
  Time election_due() const;
  // This replica's place among the successors of its leader, from 0. It replaces the random part of the first timeout
  // after that leader. Safety does not depend on it, and replicas may disagree.
  static constexpr uint32_t kLastRank = 3;
  void set_rank(uint32_t rank) { rank_ = rank; }
  // The place of a new entry. leads() must hold.
  Index propose(uint32_t bytes);
  // Makes these the members; the change is complete when members() isn't joint any more and is committed. Errors:
  // unavailable (doesn't lead), busy (another change isn't committed yet), invalid_argument (nobody would vote).
  Result<void> change_members(std::vector<MemberId> voters, std::vector<MemberId> learners, uint64_t map_epoch = 0);
  // Logs the same members with a lower Members::last_hash. Errors: as above.
  Result<void> split(uint32_t child, uint32_t last_hash, uint64_t map_epoch);
  // For a member that has never had a leader, so that no lease rests on it: it votes at once, and campaigns at once if
  // it is the `first` choice.
  void hasten_first_election(bool first, Time now);
  // Leads `to` to leadership as soon as it has everything; meanwhile proposals aren't taken. False: it can't lead.
  bool transfer(MemberId to, Time now);
  // Entries up to `last`, which is of `term`, are on stable storage.
  void persisted(Index last, Term term);
  // What came before this life says that entries up to here were committed.
  void know_committed(Index index) { commit_ = std::max(commit_, std::min(index, log_.last())); }
  // All members had this committed entry before the restart. One that must copy the state applies it first.
  void know_settled(Index index, Term term) {
    if (index <= settled_ || index > log_.last()) return;
    settled_ = index;
    settled_term_ = term;
  }
  // Entries up to here have taken effect here.
  void applied(Index index) { applied_ = std::max(applied_, index); }
  // Entries up to here, which are applied, can't be sent to others any more.
  void forget(Index upto) { log_.forget(std::min(upto, applied_)); }
  // The state was copied from another replica, as it is after entry `base`.
  void restore(Index base, Term base_term, Members members);
  // It has been told to leave, or its disk has failed: others are to lead.
  void resign(Time now) {
    if (role_ != Role::follower) follow(ballot_.term, {});
    rest(now);
  }
  // It votes, and doesn't want to lead.
  void set_may_lead(bool may) { may_lead_ = may; }
  // The same, and it takes no entries, until restore(): its state isn't whole.
  void begin_copy() { copying_ = true; }
  // The log once went this far, and was given up for a copy of the state that may end earlier. Entries may have been
  // committed on this replica's word, so it helps no shorter log to lead, its own included.
  void set_vote_floor(Term term, Index index) { vote_floor_ = {term, index}; }

  // --- Lost state (recovery.cc) ---
  // This replica has lost entries or votes. It neither votes nor leads until it has all that a leader has committed.
  void abstain(Time now);
  bool abstains() const { return abstains_until_.has_value(); }
  // Becomes the leader and only voter without an election, in `term` or a later one. Entries that only others have are
  // lost, and those others must never be heard again.
  void restart_alone(Term term, Time now);
  // It leads, has heard from a leader within an election timeout, or has run for less than that.
  bool has_leader(Time now) const { return role_ == Role::leader || now < heard_ + options_.election_timeout; }

  // --- Quiet groups ---
  // It leads, and all members have all of its log and respond.
  bool can_go_quiet() const;
  // The next heartbeats carry Order::quiet, until all have accepted it. can_go_quiet() must hold.
  void go_quiet(Time now);
  // Anything that a leader has to send wakes it up as well, and its next message wakes up the followers.
  void wake();
  // `at`: for a leader, when the request left that `member` has answered; for a follower, when it arrived.
  void on_session_renewed(MemberId member, Time at);
  bool is_quiet() const { return quiet_; }
  bool is_awake() const { return !quiet_ && quiet_since_ == Time::never(); }

  struct Output {
    std::optional<Ballot> save;
    std::vector<Request> requests;
    std::vector<Index> own;  // entries that Raft has put into the log itself: of new leaders, and of changes of members
    Time again_at = Time::never();  // entries are held back: call take() again by then
  };
  // After each of the calls above; several in a row may share one, which makes larger requests.
  Output take(Time now);

  Role role() const { return role_; }
  Term term() const { return ballot_.term; }
  MemberId self() const { return options_.self; }
  MemberId leader() const { return leader_; }  // 0: not known
  // Takes proposals.
  bool leads() const { return role_ == Role::leader && transfer_to_ == MemberId(); }
  Time leading_since() const { return leading_since_; }
  Index term_begin() const { return term_begin_; }  // of a leader: its first entry
  Index commit() const { return commit_; }
  Index settled() const { return settled_; }
  Term settled_term() const { return settled_term_; }  // 0: not known
  const Outline& log() const { return log_; }
  // The leader says that the log can't bring this replica up to date.
  bool must_copy() const { return must_copy_ && leader_ != MemberId(); }

  // Voters that have all of the state, as the leader said last.
  uint8_t whole_members() const { return whole_members_; }

  // A leader may serve reads when it has applied everything that was committed before it led, and nobody else leads.
  bool has_applied_all() const {
    return role_ == Role::leader && (applied_ >= term_begin_ || has(PlantedBug::serve_before_applying));
  }
  bool may_read(Time now) const {
    if (role_ == Role::follower) return has(PlantedBug::follower_serves_reads);
    return has_applied_all() && commit_ > ordered_at_ &&
           (now < confirmed() + lease() || has(PlantedBug::lease_never_expires));
  }
  bool has(PlantedBug bug) const { return options_.bug == bug; }
  // It led at this time for sure. So reads that began earlier may be served, lease or not.
  Time confirmed() const;
  // A read waits for that: the next take() asks everybody.
  void ask_now() {
    wake();
    heartbeat_at_ = Time{INT64_MIN};
  }

  const Progress* progress(MemberId member) const {
    const auto found = progress_.find(member);
    return found == progress_.end() ? nullptr : &found->second;
  }

 private:
  Duration lease() const { return options_.election_timeout * 9 / 10; }
  bool is_current(const VoteRequest& request) const;
  void follow(Term term, MemberId leader);
  void rest(Time now);
  Duration random_below(Duration limit);
  bool is_sole_voter() const;
  bool goes_by_rank() const;
  Result<void> check_members_settled() const;
  bool can_lead() const {
    return may_lead_ && !copying_ && !abstains() && std::pair(log_.last_term(), log_.last()) >= vote_floor_;
  }
  void raise_settled(Index settled);
  Term next_term(Time now);
  void note_append_while_abstaining(const Append& request);
  void end_abstention_if_durable();
  void campaign(bool trial, bool called, Time now);
  void count_votes(bool called, Time now);
  void lead(Time now, std::shared_ptr<const Members> members = nullptr);
  void append_own(std::shared_ptr<const Members> members);
  void meet_members();
  void advance_commit();
  void note_commit(Index commit, Index settled);
  AppendReply refuse(const Append& request) const;
  bool may_send(const Progress& progress) const;
  Time hold_until(MemberId member, const Progress& progress) const;
  void send_append(MemberId to, Progress& progress);
  // Returns Output::again_at.
  Time send_appends(Time now);
  void send_heartbeats(Time now);
  void note_quiet(Progress& progress, Time sent, bool accepted);

  const Options options_;
  Rng& rng_;
  Ballot ballot_;
  bool save_ = false;
  Outline log_;
  Index commit_;
  Index applied_;
  Index persisted_;
  Index settled_{};
  Term settled_term_{};  // 0: not known
  std::pair<Term, Index> vote_floor_{};
  std::optional<Index> abstains_until_;  // this entry is durable
  bool has_had_leader_ = false;

  Role role_ = Role::follower;
  MemberId leader_{};
  Time heard_;        // from a leader, or when this life began: others may rely on a vote that is forgotten since
  Time election_at_;  // not before, unless somebody leads
  Duration jitter_;   // of the election timeout
  Time draw_at_{INT64_MIN};
  std::optional<uint32_t> rank_;
  bool may_lead_ = true;
  bool copying_ = false;
  bool must_copy_ = false;
  bool asked_to_copy_ = false;  // by the last heartbeat
  uint8_t whole_members_ = 0;
  bool quiet_ = false;

  // Of a candidate.
  bool trial_ = false;
  bool is_first_successor_ = false;
  uint32_t elections_ = 0;  // begun here since there was a leader, without pre-votes
  std::map<MemberId, bool> ballots_;

  // Of a leader.
  Time leading_since_{};
  Index term_begin_{};  // its first entry
  boost::container::small_flat_map<MemberId, Progress, 3> progress_;
  Time heartbeat_at_{};
  // Where the log ended when a member was last told to take over. That order may arrive at any time, and others then
  // vote in spite of the lease. It can't win once a later entry is committed.
  Index ordered_at_{};
  MemberId transfer_to_{};
  Time transfer_until_{};
  Time quiet_since_ = Time::never();  // when it began to send Order::quiet; never: it is awake
  std::vector<Index> own_;
  std::vector<Request> requests_;
};

}  // namespace cairn::raft
