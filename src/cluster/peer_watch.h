// PeerWatch: pings every other node once a second, and collects their reports when asked.
//
// The pings carry the map to whichever side has the older one. So a node learns of changes, and `cairn health` knows
// who is up, also while etcd is down.
#pragma once

#include <map>
#include <memory>
#include <vector>

#include "base/metrics.h"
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
    std::unique_ptr<srpc::Channel> channel;
    // Of the first ping in a row that failed. Not the last answer: this node may have been paused itself.
    Time failing_since = Time::never();
    uint64_t epoch = 0;  // of its map; 0: unknown
    Duration clock_offset{};
    bool retired = false;
  };

  Task<void> watch(std::shared_ptr<Peer> peer);
  Task<Result<void>> ping(Peer* peer);
  Task<void> fetch_report(std::shared_ptr<Peer> peer, NodeObservation* seen);
  Task<Result<void>> take_map(mem::BufChain bytes);
  Task<Result<mem::BufChain>> encoded_map(CancelToken cancel);
  Task<Result<srpc::Message<methods::PingReply>>> on_ping(srpc::CallContext& context,
                                                          srpc::Message<methods::PingRequest> request);
  Task<Result<srpc::Message<srpc::None>>> on_report(srpc::CallContext& context, srpc::Message<srpc::None> request);

  const Context context_;
  srpc::ChannelMetrics metrics_;
  std::map<Id128, std::shared_ptr<Peer>> peers_;
  bool open_ = false;
  size_t answering_ = 0;  // requests that use the local node
  Event answered_;
  Event news_;  // set and reset
  Scope scope_;
};

}  // namespace cairn::cluster
