// PeerWatch: pings every other node, and collects their reports when asked.
//
// The pings carry the map's changes to whichever side has the older one. So a node learns of changes, and `cairn
// health` knows who is up, also while etcd is down.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/metrics.h"
#include "cluster/clock/quorum_clock.h"
#include "cluster/local_node.h"
#include "cluster/methods.h"
#include "cluster/survey.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "reactor/sync.h"
#include "replica/connectors.h"
#include "srpc/channel.h"
#include "srpc/server.h"

namespace cairn::cluster {

// Between two pings of a node that responds: a second, and up to half a minute in a large cluster. The controller asks
// all nodes for their reports each second, so it notices a failure as soon in a cluster of any size.
Duration ping_interval(size_t nodes);

class PeerWatch {
 public:
  // All outlive the watch.
  struct Context {
    Loop& loop;
    Registry& registry;
    mem::Pool& pool;
    const WallClock& wall;
    replica::Connectors& connectors;
    const srpc::KeyRing& keys;
    LocalNode& local;
    Id128 node;
    Duration rebuild_after;
    QuorumClock* clock = nullptr;  // gets the other nodes' times; null: `wall` is the system clock
  };
  explicit PeerWatch(const Context& context);

  void register_with(srpc::Server& server);
  // Answers others from now on.
  void open() { open_ = true; }
  Task<void> close();

  // Watches the nodes that the map has now.
  void follow_map();
  // Pings all at once, so that they get a new map.
  void spread_map();
  // True of this node itself.
  bool answers(const Id128& node) const;
  // Without what is known of etcd. `live_nodes`: those that etcd hears from.
  Task<Survey> survey(std::vector<Id128> live_nodes);

 private:
  struct Peer {
    control::NodeEntry entry;
    std::shared_ptr<srpc::Channel> channel{};
    bool is_slow = false;  // the channel sends no keepalives between pings that are far apart
    // Of the first ping in a row that failed. Not the last answer: this node may have been paused itself.
    Time failing_since = Time::never();
    uint64_t epoch = 0;  // of its map; 0: unknown
    Duration clock_offset{};
    bool retired = false;
  };

  Task<void> watch(std::shared_ptr<Peer> peer);
  Task<void> wait_for_turn(Peer* peer, Duration interval);
  Task<Result<void>> ping(Peer* peer);
  Task<void> fetch_report(std::shared_ptr<Peer> peer, NodeObservation* seen);
  void connect(Peer& peer, bool slow);
  int64_t system_unix_ns() const {
    return context_.clock != nullptr ? context_.clock->system_unix_ns() : context_.wall.unix_ns();
  }
  void note_failure(Peer& peer, const Error& why);
  Task<Result<void>> take_map(Result<std::optional<control::ClusterMap>> map);
  Task<Result<void>> take_update(mem::BufChain bytes);
  Task<void> fetch_map(std::shared_ptr<srpc::Channel> channel);
  Task<Result<mem::BufChain>> update_for(uint64_t epoch, CancelToken cancel);
  Task<Result<srpc::Message<methods::PingReply>>> on_ping(srpc::CallContext& context,
                                                          srpc::Message<methods::PingRequest> request);
  Task<Result<srpc::Message<srpc::None>>> on_report(srpc::CallContext& context, srpc::Message<srpc::None> request);

  const Context context_;
  srpc::ChannelMetrics metrics_;
  std::map<Id128, std::shared_ptr<Peer>> peers_;
  uint64_t followed_epoch_ = 0;
  bool open_ = false;
  bool fetching_ = false;
  size_t answering_ = 0;  // requests that use the local node
  Event answered_;
  Event news_;  // set and reset
  Scope scope_;
};

}  // namespace cairn::cluster
