// Proposals: the entries that were proposed on this replica, until the group has decided each or its caller gives up.
//
// A proposal also stays when this replica no longer leads and has removed the entry from its log, because another
// replica that has the entry may become the leader.
#pragma once

#include <algorithm>
#include <boost/intrusive/list.hpp>
#include <coroutine>
#include <optional>

#include "raft/raft.h"
#include "reactor/loop.h"
#include "replica/write_tag.h"

namespace cairn::replica {

class Proposals {
 public:
  // Both outlive it. `raft` has a value whenever there are proposals.
  Proposals(Loop& loop, const std::optional<raft::Raft>& raft) : loop_(loop), raft_(raft) {}

  // Awaited by the proposer. Gives ok (applied), unavailable (replaced), or why the outcome is unknown.
  class Proposal : public boost::intrusive::list_base_hook<> {
   public:
    Proposal(Proposals& owner, raft::Index index, const WriteContext& write);
    Proposal(const Proposal&) = delete;
    Proposal& operator=(const Proposal&) = delete;

    bool await_ready() const { return !is_linked(); }
    void await_suspend(std::coroutine_handle<> handle) { handle_ = handle; }
    Errc await_resume() const { return result_; }

   private:
    friend class Proposals;

    // Takes it out of the list, and resumes the caller.
    void decide(Errc result);
    // The caller stops waiting and gives up its latches; the entry stays in the log.
    void abandon(Errc reason);
    static void on_cancel(void* self);

    Proposals& owner_;
    const raft::Index index_;
    const raft::Term term_;
    const WriteContext& write_;
    Errc result_ = Errc::ok;
    std::coroutine_handle<> handle_;
    CancelCallback cancel_;
  };

  bool empty() const { return undecided_.empty(); }
  // The log is durable on this replica up to this entry.
  void note_durable(raft::Index index) {
    if (index <= last_measured_) stamp_durable(index);
  }
  // Decides what follows from the log being applied up to this entry.
  void settle(raft::Index applied);
  // At each tick: abandons those that were cancelled, or whose client can ask the next leader.
  void abandon_hopeless();
  void end_all(Errc reason);

  // The last entry of this leader whose caller has left. Nothing is read or written until it is applied: it holds no
  // latches, and whoever has seen its call end must not see the state change afterwards.
  raft::Index last_abandoned() const { return abandoned_; }
  uint64_t abandonments() const { return abandonments_; }
  // The log has lost its entries after `last`.
  void truncate(raft::Index last) { abandoned_ = std::min(abandoned_, last); }

 private:
  void stamp_durable(raft::Index index);

  Loop& loop_;
  const std::optional<raft::Raft>& raft_;
  boost::intrusive::list<Proposal> undecided_;  // by term and index
  raft::Index abandoned_{};
  raft::Index last_measured_{};  // by the LatencyProbe
  uint64_t abandonments_ = 0;
};

}  // namespace cairn::replica
