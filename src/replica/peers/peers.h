// Peers: how the replicas of a reactor reach the others of their groups: a channel to each poll group that has some.
//
// Votes and heartbeats of all groups between two reactors share a message, since hundreds of groups would otherwise
// keep a cluster busy that has nothing to do. Entries go in bundles, payload by reference from where it lies,
// on a second channel: a follower that waits for memory for them must still hear its leader.
#pragma once

#include <tsl/robin_map.h>

#include <coroutine>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include <set>
#include "base/metrics.h"
#include "control/cluster_map.h"
#include "mem/pool.h"
#include "raft/messages.h"
#include "raft/planted_bug.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/connectors.h"
#include "replica/copying_reactors.h"
#include "replica/peers/entry_frames.h"
#include "replica/peers/quiet_session.h"
#include "replica/peers/raft_methods.h"
#include "replica/storage/log_budget.h"
#include "srpc/channel.h"
#include "srpc/key_ring.h"

namespace cairn::replica {

// What a follower tells its leader beside Raft's own responses.
struct FollowerReport {
  raft::Index history_gap;  // WriteHistory::gap(); only with heartbeats
  uint64_t room = 0;        // bytes that its shard has left for clients
  bool demoted = false;     // Fitness::demoted; only with heartbeats
};

// With whom a node's replicas must not exchange messages yet: another node may know that this one has lost data or was
// dropped (cluster/recovery/witness.h).
struct PeerGate {
  bool closed = false;  // with nobody, and they hold no elections
  std::set<Id128> unheard_devices{};
  // Another node can't rule out its own rollback. That holds up no messages, only background deletes.
  bool peer_awaits_witness = false;

  bool operator==(const PeerGate&) const = default;
};

class Peers {
 public:
  // All outlive the peers.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    Connectors& connectors;
    Id128 client_id;
    const srpc::KeyRing* keys = nullptr;  // of the cluster
    const Clock* clock = nullptr;         // that never stands still (RaftLog::Context); null: the loop's
    raft::PlantedBug bug = raft::PlantedBug::none;
    std::optional<uint64_t> change_log_bytes{};   // the limit of each group's StoredChanges; none: by its size
    CopyingReactors* copying_reactors = nullptr;  // see CopyRate
  };
  explicit Peers(const Context& context);
  Peers(const Peers&) = delete;
  Peers& operator=(const Peers&) = delete;
  // Closed before.
  ~Peers();

  // Says where the members of groups are.
  void set_map(control::ClusterMap map);
  // Whether the map gives the group more than one replica.
  bool has_several(engine::GroupId group) const;
  void set_gate(PeerGate gate);
  const PeerGate& gate() const { return gate_; }
  // Errors: unavailable (the gate is closed for the member, or a recovery has dropped it).
  Result<void> check_contact(engine::GroupId group, raft::MemberId member) const;
  // Ends what is under way.
  Task<void> close();

  // Errors: unavailable (the map doesn't know the member), timed_out, closed, the other side's.
  Task<Result<raft::VoteReply>> ask(engine::GroupId group, raft::MemberId to, raft::VoteRequest request);
  Task<Result<raft::HeartbeatReply>> ask(engine::GroupId group, raft::MemberId to, raft::Heartbeat request,
                                         FollowerReport* report);
  // For entries and other questions. Valid while a call is in flight on it, and else for kIdleChannelInterval.
  Result<srpc::Channel*> channel_to(engine::GroupId group, raft::MemberId to);
  Result<srpc::Channel*> channel_to(const control::ReplicaEntry& place);

  // The session in which this reactor leads and the member's follows. Null: it is being opened; ask again later.
  std::shared_ptr<QuietSession> session_with(engine::GroupId group, raft::MemberId follower);
  FollowedSessions& followed() { return followed_; }
  void count_quiet_groups(size_t count) { quiet_groups_.set(static_cast<int64_t>(count)); }

  // Bytes of entries that may still be sent to the member's reactor. Payload on its way can't be reclaimed, so a node
  // that has gone silent would otherwise hold the pool's memory until its connection times out. Outlives the groups.
  Result<Semaphore*> send_credit(engine::GroupId group, raft::MemberId to);
  uint64_t full_credit() const { return context_.pool.total_bytes() / 8; }

  mem::Pool& pool() { return context_.pool; }
  raft::PlantedBug bug() const { return context_.bug; }
  Counter& fetched_bytes() { return fetched_bytes_; }
  std::optional<uint64_t> change_log_bytes() const { return context_.change_log_bytes; }
  LogBudget& log_budget() { return log_budget_; }

 private:
  struct Question {
    methods::RaftQuestion question;
    methods::RaftAnswer answer{};
    Errc result = Errc::ok;
    std::coroutine_handle<> handle;
  };
  struct Lane {
    std::unique_ptr<srpc::Channel> channel;  // null: closed for being idle
    bool used = false;
  };
  struct Link {
    control::NodeEntry node;
    uint16_t poll_group = 0;
    Lane data;     // entries, copies and repairs
    Lane control;  // votes, heartbeats and the session
    std::shared_ptr<QuietSession> session;
    std::unique_ptr<Semaphore> credit;
    std::vector<Question*> questions;  // of this round
  };
  class Asking;

  Result<Link*> link_to(engine::GroupId group, raft::MemberId to);
  Link& link_to(const control::ClusterMap::Location& place);
  Task<Result<methods::RaftAnswer>> ask(methods::RaftQuestion question);
  Task<void> ask_together(Link* link);
  srpc::Channel& open(const Link& link, Lane& lane);
  static void close_idle(void* self);
  Task<void> keep_session(Link* link);

  const Context context_;
  control::ClusterMap map_;
  srpc::ChannelMetrics metrics_;
  Counter& heartbeats_;
  Counter& renewals_;
  Gauge& quiet_groups_;
  const Clock& clock_;
  FollowedSessions followed_;
  Timer idle_timer_;  // armed while there are links
  // By node and poll group. A channel whose address the map has changed stays until close().
  std::map<std::pair<Id128, uint16_t>, Link> links_;
  std::vector<std::unique_ptr<srpc::Channel>> retired_;
  tsl::robin_map<uint64_t, Link*> members_;  // by member and group: saves a search of the map for each message
  Counter& fetched_bytes_ =
      context_.registry.counter("replica_fetched_bytes_total", "Bytes of chunks that state copies have fetched");
  LogBudget log_budget_{context_.pool.total_bytes()};
  PeerGate gate_;
  bool closing_ = false;
  Scope scope_;
};

}  // namespace cairn::replica
