// AppendSender: takes the entries of a leader's append from its window, or from the journal, and sends them to a
// follower within the link's credit. SRPC bundles the appends of all groups that share the link.
#pragma once

#include "base/log_gate.h"
#include "engine/shard.h"
#include "raft/raft.h"
#include "replica/client_load.h"
#include "replica/peers/peers.h"
#include "replica/storage/entry_window.h"

namespace cairn::replica {

class AppendSender {
 public:
  // All outlive it.
  struct Context {
    Loop& loop;
    engine::Shard& shard;
    Peers& peers;
    EntryWindow& window;
    engine::GroupId group;
  };
  explicit AppendSender(const Context& context) : context_(context) {}

  struct Response {
    raft::AppendReply reply;
    FollowerReport report;
  };
  // Errors: not_found (the log has changed meanwhile), those of the channel, and those of the device,
  // which set `unreadable` to the entry.
  Task<Result<Response>> send(raft::MemberId to, const raft::Append* request, raft::Index* unreadable,
                              CancelToken cancel);
  // The strictest state that a follower has reported lately.
  ClientState clients() const { return context_.loop.now() < clients_until_ ? clients_ : ClientState::idle; }
  // No more leave.
  void stop() { stopped_ = true; }

 private:
  Task<Result<void>> wait_for_credit(Semaphore* credit, uint64_t bytes, CancelToken cancel);
  // Null: the log has another entry there now, or none.
  const KeptEntry* find(const raft::Append& request, raft::Index index) const;
  bool is_in_memory(const raft::Append& request) const;
  Task<Result<void>> load_payloads(const raft::Append* request, raft::Index* unreadable, CancelToken cancel);

  const Context context_;
  size_t awaiting_credit_ = 0;
  bool stopped_ = false;
  ClientState clients_ = ClientState::idle;
  Time clients_until_{};
  LogGate read_failures_;
};

}  // namespace cairn::replica
