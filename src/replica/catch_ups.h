// CatchUps: the replicas of a reactor that copy the state of their leaders. A few at a time, since copies stand in each
// other's way and in that of clients; those first whose groups have the fewest whole replicas.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include "reactor/scope.h"
#include "replica/catch_up/catch_up.h"

namespace cairn::replica {

// What people see of them, from the first one's begin until none is left.
struct CopyStatus {
  uint32_t groups = 0;  // not ready yet
  uint64_t done_bytes = 0;
  uint64_t total_bytes = 0;  // about; what changes meanwhile is copied again
  Time began{};

  // Until the end, if it goes on like this; nothing known: zero.
  Duration left(Time now) const {
    if (done_bytes == 0 || total_bytes <= done_bytes) return {};
    return nanoseconds(static_cast<int64_t>(static_cast<double>((now - began).ns) / static_cast<double>(done_bytes) *
                                            static_cast<double>(total_bytes - done_bytes)));
  }
};

class CatchUps {
 public:
  // Opens a group on the same shard as this one, to take what is copied.
  using OpenCopy = std::function<Task<std::unique_ptr<Group>>(Group& group)>;

  // The host has peers, and outlives it.
  CatchUps(GroupHost& host, CopyingReactors* reactors, OpenCopy open_copy);

  // The group's replica here must copy, and does from now on. Nothing happens if it does already.
  void begin(Group& group);
  // Ends the copy of this group, if there is one: it goes on where it was when it is begun again. Nobody begins it
  // meanwhile. cancel() only tells it to end.
  Task<void> stop(const Group* group);
  void cancel(const Group* group);
  // After the peers' end, which cuts short what is asked of them.
  Task<void> close();

  CopyStatus status() const;
  // What the node may copy in a second, from now on. 0: they yield to clients by themselves.
  void set_rate(uint64_t bytes) { rate_.set(bytes); }
  CopyRate& rate() { return rate_; }

 private:
  struct Attempt {
    Group* group = nullptr;
    Group* copy = nullptr;
    const CatchUp* catch_up = nullptr;
    CancelSource stopping;
    Time no_quorum_since = Time::never();
    bool blocks_quorum = false;  // the group commits nothing until a copy ends
    enum class State : uint8_t { prepares, waits, copies, rests } state = State::prepares;
  };
  Attempt* attempt_of(const Group* group) const;
  Task<void> run(Attempt* attempt);
  Task<void> follow_pace();
  Task<Result<void>> copy(Attempt* attempt);
  Task<Result<void>> wait_for_turn(Attempt* attempt);
  size_t count(Attempt::State state) const;
  void find_blocked_quorums();
  bool has_slot_for(const Attempt& attempt) const;
  bool knows_all() const;
  bool is_next(const Attempt& attempt) const;
  static void cancel(Attempt& attempt);

  GroupHost& host_;
  Loop& loop_;
  Peers& peers_;
  const OpenCopy open_copy_;
  CopyRate rate_;
  // A replica that hangs on its device must not hold up the one that replaces it.
  std::multimap<engine::GroupId, std::unique_ptr<Attempt>> attempts_;
  // Since there was nothing to copy.
  Time first_begun_{};
  Time gathered_at_{};
  uint64_t copied_bytes_ = 0;  // of groups that are ready
  Time began_{};               // to copy; zero: not yet
  // When the copies last began or ceased to yield. No bytes: never.
  Time pace_since_{};
  uint64_t pace_since_bytes_ = 0;
  bool follows_pace_ = false;
  Event changed_;  // set and reset
  Scope scope_;
};

}  // namespace cairn::replica
