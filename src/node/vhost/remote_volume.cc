#include "node/vhost/remote_volume.h"

#include <fmt/format.h>

#include <utility>

#include "node/faults/lost_data.h"
#include "reactor/deadline.h"
#include "reactor/host_name.h"
#include "replica/map_transfer.h"

namespace cairn::node {
namespace {

constexpr uint16_t kDefaultSrpcPort = 7400;
constexpr Duration kFirstMapTimeout = seconds(5);

}  // namespace

RemoteVolume::RemoteVolume(const Context& context, const std::vector<srpc::SharedKey>& keys, bool tls)
    : context_(context),
      keys_(keys),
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
      metrics_(context.registry),
      background_(context.reactor) {
  if (tls) settings_.srpc_tls = "required";
}

// A single node's map may have an address that is valid only on its own machine.
std::unique_ptr<srpc::Connector> RemoteVolume::make(const control::NodeEntry& node, uint16_t poll_group) {
  control::NodeEntry reachable = node;
  if (node.address.empty() || !client_->map().is_cluster()) reachable.address = node_.to_string();
  return transports_.make(reachable, poll_group);
}

Task<Result<control::ClusterMap>> RemoteVolume::fetch_map(CancelToken cancel) {
  Reactor& reactor = context_.reactor;
  srpc::Channel channel(reactor, metrics_, make({}, 0),
                        {.poll_group = 0, .client_id = Id128::random(reactor.rng()), .keys = &keys_});
  const Time deadline = reactor.now() + kFirstMapTimeout;
  Deadline limit(reactor, deadline, cancel);
  Result<srpc::Message<srpc::None>> reply;
  if (const Result<void> connected = co_await channel.wait_attempt(limit.token()); connected) {
    reply = co_await channel.call<block::methods::VolumesMap>({}, {.deadline = deadline, .cancel = cancel});
  } else {
    reply = connected.error();
  }
  auto map = reply ? co_await replica::receive_map(&channel, std::move(reply->data), cancel)
                   : Result<control::ClusterMap>(reply.error());
  co_await channel.close();
  co_return map;
}

Task<Result<control::ClusterMap>> RemoteVolume::fetch_first_map(std::string node, CancelToken cancel) {
  CO_TRY(node_, resolve_endpoint(node, kDefaultSrpcPort));
  Result<control::ClusterMap> map = co_await fetch_map(cancel);
  if (map || map.code() == Errc::timed_out || settings_.srpc_tls == "required") co_return map;
  // The node may insist on TLS. If that fails too, the first error says more.
  const std::string without = std::exchange(settings_.srpc_tls, "required");
  if (Result<control::ClusterMap> again = co_await fetch_map(cancel); again) co_return again;
  settings_.srpc_tls = without;
  co_return map;
}

Task<Result<void>> RemoteVolume::connect(std::vector<std::string> nodes, CancelToken cancel) {
  std::string failures;
  for (const std::string& node : nodes) {
    Result<control::ClusterMap> map = co_await fetch_first_map(node, cancel);
    if (!map) {
      failures += fmt::format("the node at {}: {}; ", node, map.error().to_string());
      continue;
    }
    CO_TRY(block::check_direct_admission(map->format, 0));
    client_.emplace(client::SrpcClient::Context{context_.reactor, context_.registry, context_.pool, *this,
                                                Id128::random(context_.reactor.rng())},
                    *std::move(map), client::SrpcClient::Options{.keys = &keys_, .suspects = &suspects_});
    co_return Result<void>{};
  }
  co_return Error(Errc::unavailable,
                  failures + "check --key-file, and that --node is the SRPC address that 'cairn status' shows");
}

Task<Result<Id128>> RemoteVolume::find(std::string name, CancelToken cancel) {
  const std::string key = block::VolumeRecord{.name = name}.key();
  auto stored = co_await client_->kv_get(client_->system_group(), key, {.cancel = cancel});
  if (!stored) co_return std::move(stored).error().with_context("can't read the volume catalog (see 'cairn health')");
  if (!*stored) {
    const char* cure = name.contains('@')
                           ? "to serve a snapshot, clone it with 'cairn volume create NAME --from VOLUME@SNAPSHOT'"
                           : "see 'cairn volume list'";
    co_return Error(Errc::not_found, fmt::format("there is no volume '{}'; {}", name, cure));
  }
  CO_TRY(const block::VolumeRecord record, block::VolumeRecord::decode(**stored));
  co_return record.id;
}

Task<Result<void>> RemoteVolume::open(block::DirectClient own, CancelToken cancel) {
  Reactor& reactor = context_.reactor;
  session_.emplace(block::DirectSession::Context{.loop = reactor,
                                                 .registry = context_.registry,
                                                 .metrics = metrics_,
                                                 .pool = context_.pool,
                                                 .connectors = *this,
                                                 .keys = &keys_,
                                                 .client = *client_,
                                                 .fetch_map = [this](CancelToken token) { return fetch_map(token); }},
                   std::move(own));
  CO_TRY(co_await session_->open(cancel));
  const cluster::LinkWatch::Context watch{reactor, context_.registry, *this,
                                          &keys_,  client_->map(),    Id128::random(reactor.rng())};
  links_.emplace(watch, &suspects_).start();
  background_.spawn(&announce_lost_data, &reactor, &*client_, background_.token());
  co_return Result<void>{};
}

Task<void> RemoteVolume::close() {
  co_await background_.close();
  if (links_) co_await links_->close();
  if (session_) {
    co_await session_->leave();
    co_await session_->close();
  }
  if (client_) co_await client_->close();
  co_await transports_.close();
}

}  // namespace cairn::node
