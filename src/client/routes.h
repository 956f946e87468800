// Routes: where a client sends the calls of each group: a channel to each poll group, and for a replicated group the
// replica that is taken for its leader.
//
// The first guess is the map's preferred replica. A refusal with a hint moves the guess to the leader; any other
// failure moves it to the next replica, once, however many calls fail together. A leader that has gone silent fails no
// call, so when calls stall the other replicas are asked, and calls in flight to a deposed leader are cut short.
#pragma once

#include <boost/intrusive/list.hpp>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

#include "control/cluster_map.h"
#include "reactor/scope.h"
#include "replica/connectors.h"
#include "replica/write_tag.h"
#include "srpc/channel.h"

namespace cairn::client {

class Routes {
 public:
  // All outlive the routes.
  struct Context {
    Loop& loop;
    Registry& registry;
    replica::Connectors& connectors;
    const control::ClusterMap& map;  // the client's; map_changed() after each change
    const srpc::KeyRing* keys = nullptr;
    std::set<Id128>* suspects = nullptr;  // gets the nodes to which calls stall (replica::Fitness)
  };
  Routes(const Context& context, Id128 client_id);
  Routes(const Routes&) = delete;
  Routes& operator=(const Routes&) = delete;
  // Closed before.
  ~Routes();

  // Whether a group whose leader has been gone for so long is about to have the next one.
  static bool expects_successor(Duration gone) { return gone >= milliseconds(850) && gone < milliseconds(1250); }

  // Ends the calls in flight with Errc::closed.
  Task<void> close();
  void open_again(Id128 client_id);
  Id128 client_id() const { return client_id_; }
  void map_changed();

  struct Target {
    srpc::Channel* channel = nullptr;  // valid while a call is in it, and else for kIdleChannelInterval
    replica::LeaderHint leader;        // the guess; its term and floor are the latest that are known
    uint64_t version = 0;              // of the route: it grows with each change
  };
  // Errors: closed, invalid_argument (no such group).
  Result<Target> target(engine::GroupId group);
  // Errors: closed, unavailable (the map doesn't have the member).
  Result<srpc::Channel*> channel_to(engine::GroupId group, raft::MemberId member);
  // The map has the place, and the routes are not closed.
  srpc::Channel* channel_to(const control::ReplicaEntry& replica) { return open(replica, true); }
  // A call to `target` has failed; `hint` came with the error, if anything did. True: there is news, so that a retry
  // needn't wait.
  bool failed(engine::GroupId group, const Target& target, const replica::LeaderHint& hint);

  // One call in flight to a replicated group. Its token is cancelled with the caller's, and with Errc::closed when a
  // later term has a leader, or another member confirms that it leads.
  class Flight : public boost::intrusive::list_base_hook<> {
   public:
    Flight(Routes& routes, engine::GroupId group, const Target& target, CancelToken caller);
    Flight(const Flight&) = delete;
    Flight& operator=(const Flight&) = delete;
    ~Flight() { routes_.flights_.erase(routes_.flights_.iterator_to(*this)); }
    CancelToken token() { return source_; }

   private:
    friend class Routes;
    static void on_cancel(void* self);

    Routes& routes_;
    const engine::GroupId group_;
    const replica::LeaderHint sent_to_;
    const Time began_;
    const CancelToken caller_;
    CancelSource source_;
    CancelCallback callback_;
  };

  // One write to a replicated group, through all its attempts: until it ends, replicas remember the last one.
  class OpenWrite : public boost::intrusive::list_base_hook<> {
   public:
    OpenWrite(Routes& routes, engine::GroupId group)
        : routes_(routes), first_epoch_(routes.context_.map.epoch), group_(group) {}
    OpenWrite(const OpenWrite&) = delete;
    OpenWrite& operator=(const OpenWrite&) = delete;
    ~OpenWrite() { leave(); }

    // The tag of the next attempt. The one before is known to be dead.
    const replica::WriteTag& next_attempt(const replica::LeaderHint& leader);
    const replica::WriteTag& tag() const { return tag_; }
    // Of the cluster map when the write began.
    uint64_t first_epoch() const { return first_epoch_; }
    // Of the last attempt. It may change only while none is alive.
    engine::GroupId group() const { return group_; }
    void move_to(engine::GroupId group) {
      if (group != group_) leave();
      group_ = group;
    }

   private:
    void leave();

    Routes& routes_;
    const uint64_t first_epoch_;
    engine::GroupId group_;
    replica::WriteTag tag_;
  };

 private:
  struct Route {
    uint64_t epoch = 0;  // of the group's entry
    Target target;       // a null channel is looked up when it is needed
    Time probed{INT64_MIN};
    Time successor_probed{INT64_MIN};
    boost::intrusive::list<OpenWrite> writes;  // by sequence number
  };
  struct Link {
    std::string address;
    std::unique_ptr<srpc::Channel> channel;  // null: closed for being idle
    bool used = false;
  };

  // Takes a hint of a later term than the known one, or from the leader itself. True: the route has changed.
  bool learn(engine::GroupId group, const replica::LeaderHint& hint);
  void suspect(engine::GroupId group, raft::MemberId member);
  srpc::Channel* open(const control::ReplicaEntry& replica, bool is_shared);
  static void aim(Route& route, raft::MemberId member);
  static void watch(void* self);
  void probe_successor(engine::GroupId group, raft::MemberId leader);
  static void close_idle(void* self);
  Task<void> probe(engine::GroupId group, raft::MemberId member);

  const Context context_;
  Id128 client_id_;
  srpc::ChannelMetrics channel_metrics_;
  bool closing_ = false;
  // By node, poll group and whether the connection may be shared. A channel whose address the map has changed stays
  // until close(): calls may wait in it.
  std::map<std::tuple<Id128, uint16_t, bool>, Link> links_;
  std::vector<std::unique_ptr<srpc::Channel>> retired_;
  std::deque<Route> routes_;                // by group; they stay in place when groups are added
  boost::intrusive::list<Flight> flights_;  // oldest first
  replica::WriteId last_write_;
  Timer watchdog_;    // armed while there are flights
  Timer idle_timer_;  // armed in a cluster, once there are links
  Scope probes_;
};

}  // namespace cairn::client
