// RemoteCluster: the connection to a cluster from a process that is not a node. It owns the transports, fetches the
// first cluster map from one node (the seed), and runs the client and the watch on its links.
//
// Invariant: the client is started at most once, and exists for as long as the links are watched.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "client/srpc_client.h"
#include "cluster/links/client_watch.h"
#include "node/network/srpc_transports.h"
#include "reactor/scope.h"

namespace cairn::node {

class RemoteCluster final : public client::SrpcClient::Connectors {
 public:
  // All outlive it.
  struct Context {
    Reactor& reactor;
    Registry& registry;
    mem::Pool& pool;
    const mem::Arena& arena;
    const srpc::rdma::Rails* rails = nullptr;  // null: no RDMA
    srpc::rdma::ConnectionManager* connection_manager = nullptr;
  };
  using MapReply = Result<srpc::Message<srpc::None>>;
  template <typename Method>
  static Task<MapReply> call_method(srpc::Channel* channel, Time deadline, CancelToken cancel) {
    co_return co_await channel->call<Method>({}, {.deadline = deadline, .cancel = cancel});
  }
  // How a service asks the seed for the map.
  struct MapRequest {
    Task<MapReply> (*call)(srpc::Channel*, Time, CancelToken);  // an instance of call_method
    uint16_t poll_group;
    Duration timeout;
  };

  RemoteCluster(const Context& context, const std::vector<srpc::SharedKey>& keys, bool tls, const MapRequest& request);

  // Before the first connection.
  void use_client_key(std::shared_ptr<const srpc::ClientKey> key);
  // Sets the seed.
  Task<Result<control::ClusterMap>> fetch_first_map(Address seed, CancelToken cancel);
  Task<Result<control::ClusterMap>> fetch_map(CancelToken cancel);
  void start_client(control::ClusterMap map);
  // `take_map` is optional, and receives the newer maps that the watch finds.
  void watch_links(std::function<void(control::ClusterMap)> take_map = {});
  // Takes new cluster keys from this file until close(). Call it before the working directory changes.
  void follow_key_file(const std::string& path);
  // Call both in this order, even after a failure.
  Task<void> stop_watching();
  Task<void> close();

  std::unique_ptr<srpc::Connector> make(const control::NodeEntry& node, uint16_t poll_group) override;
  // These two need start_client().
  client::SrpcClient& client() { return *client_; }
  const control::ClusterMap& map() const { return client_->map(); }
  const srpc::KeyRing& keys() const { return keys_; }
  srpc::ChannelMetrics& metrics() { return metrics_; }

 private:
  Context context_;
  const MapRequest request_;
  Address seed_;
  NodeSettings settings_;
  srpc::KeyRing keys_;
  SrpcTransports transports_;
  srpc::ChannelMetrics metrics_;
  std::set<Id128> suspects_;
  std::optional<client::SrpcClient> client_;
  std::optional<cluster::ClientWatch> links_;
  std::optional<Scope> key_file_watch_;
};

}  // namespace cairn::node
