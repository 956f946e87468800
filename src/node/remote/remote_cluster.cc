#include "node/remote/remote_cluster.h"

#include <filesystem>
#include <string>
#include <utility>

#include "base/assert.h"
#include "node/rotation/key_file_watch.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"

namespace cairn::node {
namespace {

NodeSettings settings_of_remote_client(bool tls) {
  NodeSettings settings = Settings().values();
  if (tls) settings.srpc_tls = "required";
  return settings;
}

}  // namespace

RemoteCluster::RemoteCluster(const Context& context, const std::vector<srpc::SharedKey>& keys, bool tls,
                             const MapRequest& request)
    : context_(context),
      request_(request),
      settings_(settings_of_remote_client(tls)),
      keys_(keys),
      transports_({.reactor = context.reactor,
                   .registry = context.registry,
                   .pool = context.pool,
                   .arena = context.arena,
                   .settings = settings_,
                   .keys = &keys_,
                   .rails = context.rails,
                   .connection_manager = context.connection_manager,
                   .node = Id128::random(context.reactor.rng()),
                   .poll_group = 0}),
      metrics_(context.registry) {}

void RemoteCluster::use_client_key(std::shared_ptr<const srpc::ClientKey> key) {
  keys_.set_client(std::move(key));
  settings_.srpc_shared_memory = "off";
}

// A single node's map may have an address that is valid only on its own machine.
std::unique_ptr<srpc::Connector> RemoteCluster::make(const control::NodeEntry& node, uint16_t poll_group) {
  control::NodeEntry reachable = node;
  if (node.address.empty() || !client_ || !client_->map().is_cluster()) reachable.address = seed_.to_string();
  return transports_.make(reachable, poll_group);
}

Task<Result<control::ClusterMap>> RemoteCluster::fetch_map(CancelToken cancel) {
  Reactor& reactor = context_.reactor;
  srpc::Channel channel(reactor, metrics_, make({}, 0),
                        {.poll_group = request_.poll_group, .client_id = Id128::random(reactor.rng()), .keys = &keys_});
  const Time deadline = reactor.now() + request_.timeout;
  Deadline limit(reactor, deadline, cancel);
  MapReply reply;
  if (const Result<void> connected = co_await channel.wait_attempt(limit.token()); connected) {
    reply = co_await request_.call(&channel, deadline, cancel);
  } else {
    reply = connected.error();
  }
  auto map = reply ? co_await replica::receive_map(&channel, std::move(reply->data), cancel)
                   : Result<control::ClusterMap>(reply.error());
  co_await channel.close();
  co_return map;
}

Task<Result<control::ClusterMap>> RemoteCluster::fetch_first_map(Address seed, CancelToken cancel) {
  seed_ = seed;
  return fetch_map(cancel);
}

void RemoteCluster::start_client(control::ClusterMap map) {
  ASSERT(!client_);
  // A single node has no choice in its map. It refuses plain TCP unless its setting allows that.
  if (map.is_cluster()) transports_.follow(map);
  client_.emplace(client::SrpcClient::Context{context_.reactor, context_.registry, context_.pool, *this,
                                              Id128::random(context_.reactor.rng())},
                  std::move(map), client::SrpcClient::Options{.keys = &keys_, .suspects = &suspects_});
}

void RemoteCluster::watch_links(std::function<void(control::ClusterMap)> take_map) {
  ASSERT(client_.has_value());
  const cluster::LinkWatch::Context watch{
      context_.reactor,   context_.registry, *this, &keys_, client_->map(), Id128::random(context_.reactor.rng()),
      std::move(take_map)};
  links_.emplace(watch, &suspects_).start();
}

void RemoteCluster::follow_key_file(const std::string& path) {
  if (keys_.client() != nullptr) return;
  std::error_code ignored;
  Scope& scope = key_file_watch_.emplace(context_.reactor);
  scope.spawn(&watch_key_file, &context_.reactor, &keys_, std::filesystem::absolute(path, ignored).string(),
              scope.token());
}

Task<void> RemoteCluster::stop_watching() {
  if (links_) co_await links_->close();
}

Task<void> RemoteCluster::close() {
  if (key_file_watch_) co_await key_file_watch_->close();
  if (client_) co_await client_->close();
  co_await transports_.close();
}

}  // namespace cairn::node
