#include "node/file/remote_files.h"

#include <fmt/format.h>

#include "node/faults/lost_data.h"
#include "reactor/deadline.h"
#include "replica/map_transfer.h"

namespace cairn::node {
namespace {

constexpr Duration kMapFetchTime = seconds(10);
constexpr Duration kFormatCheckInterval = seconds(2);

NodeSettings settings_of_remote_client(bool tls) {
  NodeSettings settings = Settings().values();
  if (tls) settings.srpc_tls = "required";
  return settings;
}

}  // namespace

RemoteFiles::RemoteFiles(const Context& context, const Options& options)
    : context_(context),
      node_(options.node),
      settings_(settings_of_remote_client(options.tls)),
      keys_(options.keys),
      transports_({.reactor = context.reactor,
                   .registry = context.registry,
                   .pool = context.pool,
                   .arena = context.arena,
                   .settings = settings_,
                   .keys = &keys_,
                   .rails = nullptr,
                   .connection_manager = nullptr,
                   .node = Id128::random(context.reactor.rng()),
                   .poll_group = 0}),
      metrics_(context.registry) {}

// A single node's map may have an address that is valid only on its own machine.
std::unique_ptr<srpc::Connector> RemoteFiles::make(const control::NodeEntry& node, uint16_t poll_group) {
  control::NodeEntry reachable = node;
  if (!client_ || !client_->map().is_cluster()) reachable.address = node_.to_string();
  return transports_.make(reachable, poll_group);
}

Task<Result<control::ClusterMap>> RemoteFiles::fetch_map() {
  Reactor& reactor = context_.reactor;
  srpc::Channel channel(reactor, metrics_, make({}, 0), {.client_id = Id128::random(reactor.rng()), .keys = &keys_});
  const Time deadline = reactor.now() + kMapFetchTime;
  Deadline limit(reactor, deadline);
  Result<srpc::Message<srpc::None>> reply;
  if (const Result<void> connected = co_await channel.wait_attempt(limit.token()); connected) {
    reply = co_await channel.call<file::FetchMap>({}, {.deadline = deadline});
  } else {
    reply = connected.error();
  }
  auto map = reply ? co_await replica::receive_map(&channel, std::move(reply->data), {})
                   : Result<control::ClusterMap>(reply.error());
  co_await channel.close();
  co_return map;
}

Task<Result<void>> RemoteFiles::connect() {
  Result<control::ClusterMap> map = co_await fetch_map();
  if (!map && settings_.srpc_tls != "required") {
    // The node may insist on TLS. If that fails too, the first error says more.
    const std::string without = std::exchange(settings_.srpc_tls, "required");
    if (Result<control::ClusterMap> again = co_await fetch_map(); again) {
      map = std::move(again);
    } else {
      settings_.srpc_tls = without;
    }
  }
  if (!map) {
    co_return Error(
        map.code(),
        fmt::format(
            "the node at {}: {}; check --key-file, and that --node is the SRPC address that 'cairn status' shows",
            node_.to_string(), map.error().to_string()));
  }
  client_.emplace(client::SrpcClient::Context{context_.reactor, context_.registry, context_.pool, *this,
                                              Id128::random(context_.reactor.rng())},
                  *std::move(map), client::SrpcClient::Options{.keys = &keys_, .suspects = &suspects_});
  const cluster::LinkWatch::Context watch{context_.reactor,
                                          context_.registry,
                                          *this,
                                          &keys_,
                                          client_->map(),
                                          Id128::random(context_.reactor.rng()),
                                          [this](control::ClusterMap next) { client_->set_map(std::move(next)); }};
  links_.emplace(watch, &suspects_).start();
  files_.emplace(file::FileClient::Context{context_.reactor, context_.pool, *client_});
  background_.emplace(context_.reactor).spawn(&RemoteFiles::await_format_step, this);
  background_->spawn(&announce_lost_data, &context_.reactor, &*client_, background_->token());
  co_return Result<void>{};
}

// A node sends a newer map only if a request's group has changed, and the format step changes none.
Task<void> RemoteFiles::await_format_step() {
  Reactor& reactor = context_.reactor;
  const CancelToken cancel = background_->token();
  const control::ClusterMap& map = client_->map();
  while (map.format < control::kLatestFormat && co_await reactor.sleep(kFormatCheckInterval, cancel)) {
    srpc::Channel channel(reactor, metrics_, make(map.nodes[reactor.rng().below(map.nodes.size())], 0),
                          {.client_id = Id128::random(reactor.rng()), .keys = &keys_});
    auto newer = (co_await replica::fetch_map(&channel, &map, cancel)).value_or(std::nullopt);
    if (newer && newer->cluster == map.cluster) client_->set_map(*std::move(newer));
    co_await channel.close();
  }
}

Task<void> RemoteFiles::close() {
  if (background_) co_await background_->close();
  files_.reset();
  if (links_) co_await links_->close();
  if (client_) co_await client_->close();
  co_await transports_.close();
}

}  // namespace cairn::node
