// Group: replicas of one log, each a Raft with a disk of its own, on a network that loses requests and delays them.
//
// Fault model: requests and replies take a random time and overtake each other; any may be lost; members are cut off
// from each other; a crash loses everything that the disk hadn't finished, in its order; clocks differ in speed by up
// to 2 %. Excluded: disks that lose what they confirmed, and messages that change on their way.
//
// What must always hold is checked at each step, and told by failure(): one leader a term; what one replica takes for
// committed is the same everywhere, for ever; a leader that may read has applied everything that was acknowledged.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/rng.h"
#include "raft/raft.h"

namespace cairn::raft {

class Group {
 public:
  struct Options {
    Duration delay_max = milliseconds(2);
    Duration disk_max = milliseconds(1);
    uint32_t loss_percent = 0;
    bool clocks_differ = false;
    PlantedBug bug = PlantedBug::none;
    bool ranked = false;  // with ranks that can collide
    Duration spare_interval{};
  };
  struct Entry {
    Term term;
    std::string command;  // empty: Raft's own
    std::shared_ptr<const Members> members;
    bool operator==(const Entry& other) const { return term == other.term && command == other.command; }
  };
  struct Replica {
    MemberId id;
    std::unique_ptr<Raft> raft;  // null: it is down
    std::vector<Entry> log;      // from index 1, as Raft has it; those up to log_base are a copied state's
    Index applied{};
    uint64_t life = 0;
    int64_t clock_ppm = 0;
    // On the disk.
    Ballot ballot;
    std::vector<Entry> stored;
    Index stored_base{};  // what is before it can only be copied
    struct Write {
      Time done;
      std::function<void()> effect;
    };
    std::deque<Write> writes;
    // Of a quiet group: by the member at their other end. They were begun in this term and role.
    struct Session {
      uint64_t id = 0;
      Time renewed;
    };
    std::map<MemberId, Session> sessions;
    std::pair<Term, Role> sessions_of{};
  };

  Group(uint64_t seed, std::vector<MemberId> voters, Options options);

  Replica& at(MemberId id) { return replicas_.at(id); }
  const std::map<MemberId, Replica>& replicas() const { return replicas_; }
  // A machine that may become a member.
  void add(MemberId id);
  void crash(MemberId id);
  void start(MemberId id);
  void cut(MemberId a, MemberId b) { cuts_.insert(std::minmax(a, b)); }
  void heal() { cuts_.clear(); }
  void set_loss(uint32_t percent) { options_.loss_percent = percent; }

  // The leader that everybody else would follow; 0: none.
  MemberId leader() const;
  bool propose(MemberId to, std::string command);
  // False: it doesn't lead, or the group has work left.
  bool go_quiet(MemberId leader);
  // After a call of one's own of a Raft.
  void follow_up(MemberId id);
  void run(Duration time);
  // Until `done` holds; false: it took longer than `limit`.
  bool run_until(const std::function<bool()>& done, Duration limit);

  const std::vector<Entry>& committed() const { return committed_; }
  const std::optional<std::string>& failure() const { return failure_; }
  uint64_t heartbeats() const { return heartbeats_; }
  Time now() const { return now_; }
  SeededRng& rng() { return rng_; }
  // For transcripts.
  std::string status() const;

 private:
  Time now_at(const Replica& replica) const;
  void later(Duration delay, std::function<void()> what);
  void write(Replica& replica, std::function<void()> effect);
  void persist(Replica& replica, Index first, bool cut);
  void after_writes(Replica& replica, std::function<void()> what);
  void send(Replica& from, Request request);
  template <typename Asked>
  void deliver(MemberId from, MemberId to, Asked asked, Time sent);
  void answer(Replica& replica, const VoteRequest& asked, std::function<void(VoteReply)> reply);
  void answer(Replica& replica, const Heartbeat& asked, std::function<void(HeartbeatReply)> reply);
  void answer(Replica& replica, const Append& asked, std::function<void(AppendReply)> reply);
  Duration delay();
  // In sessions.cc.
  void renew(MemberId leader, MemberId follower, uint64_t session);
  void accept_session(Replica& follower, const Heartbeat& order);
  void end_sessions(Replica& replica);
  bool passes(MemberId a, MemberId b);
  void apply(Replica& replica);
  void copy_state(Replica& to);
  void check(const Replica& replica);
  void fail(std::string what) {
    if (!failure_) failure_ = std::move(what);
  }

  SeededRng rng_;
  Options options_;
  Members founders_;
  Time now_{};
  std::map<MemberId, Replica> replicas_;
  std::set<std::pair<MemberId, MemberId>> cuts_;
  std::map<std::pair<Time, uint64_t>, std::function<void()>> events_;
  uint64_t next_event_ = 0;
  uint64_t last_session_ = 0;
  uint64_t heartbeats_ = 0;
  std::map<Term, MemberId> leaders_;
  std::vector<Entry> committed_;
  Index acknowledged_{};
  std::optional<std::string> failure_;
};

}  // namespace cairn::raft
