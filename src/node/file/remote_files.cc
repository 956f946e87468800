#include "node/file/remote_files.h"

#include <fmt/format.h>

#include "base/reason.h"
#include "node/faults/lost_data.h"
#include "reactor/backoff.h"
#include "replica/map_transfer.h"
#include "replica/old_clients.h"
#include "upgrade/formats.h"

namespace cairn::node {
namespace {

constexpr RemoteCluster::MapRequest kFileMapRequest{
    .call = &RemoteCluster::call_method<file::FetchMap>, .poll_group = srpc::kAnyPollGroup, .timeout = seconds(10)};
constexpr Duration kFormatCheckInterval = seconds(2);
constexpr Duration kRevocationCheckInterval = seconds(1);

}  // namespace

RemoteFiles::RemoteFiles(const Context& context, const Options& options)
    : context_(context), node_(options.node), cluster_(context, options.keys, options.tls, kFileMapRequest) {
  if (options.client_key) cluster_.use_client_key(options.client_key);
}

Task<Result<void>> RemoteFiles::connect() {
  Result<control::ClusterMap> map = co_await cluster_.fetch_first_map(node_, {});
  if (!map) {
    co_return Error(
        map.code(),
        fmt::format(
            "the node at {}: {}; check --key-file, and that --node is the SRPC address that 'cairn status' shows",
            node_.to_string(), map.error().to_string()));
  }
  cluster_.start_client(*std::move(map));
  cluster_.watch_links([this](control::ClusterMap next) { cluster_.client().set_map(std::move(next)); });
  files_.emplace(file::FileClient::Context{context_.reactor, context_.pool, cluster_.client()});
  background_.emplace(context_.reactor).spawn(&RemoteFiles::await_format_step, this);
  background_->spawn(&announce_lost_data, &context_.reactor, &cluster_.client(), background_->token());
  co_return Result<void>{};
}

// A node sends a newer map only if a request's group has changed, and the format step changes none.
Task<void> RemoteFiles::await_format_step() {
  Reactor& reactor = context_.reactor;
  const CancelToken cancel = background_->token();
  const control::ClusterMap& map = cluster_.map();
  while (!upgrade::is_stepped(map) && co_await reactor.sleep(kFormatCheckInterval, cancel)) {
    srpc::Channel channel(reactor, cluster_.metrics(),
                          cluster_.make(map.nodes[reactor.rng().below(map.nodes.size())], 0),
                          {.client_id = Id128::random(reactor.rng()), .keys = &cluster_.keys()});
    auto newer = (co_await replica::fetch_map(&channel, &map, cancel)).value_or(std::nullopt);
    if (newer && newer->cluster == map.cluster) cluster_.client().set_map(*std::move(newer));
    co_await channel.close();
  }
}

// It takes a majority, because one node may have a wrong clock, or its address may now belong to another cluster.
Task<Result<std::string>> RemoteFiles::await_revocation(CancelToken cancel) {
  Reactor& reactor = context_.reactor;
  const Counter& refusals = *cluster_.metrics().closed[static_cast<size_t>(srpc::CloseReason::not_authenticated)];
  for (uint64_t seen = 0;; seen = refusals.value()) {
    CO_TRY(co_await poll_until(reactor, {kRevocationCheckInterval}, Time::never(), cancel,
                               [&] { return refusals.value() != seen; }));
    const std::vector<control::NodeEntry> nodes = cluster_.map().nodes;
    size_t refusing = 0;
    for (const control::NodeEntry& node : nodes) {
      srpc::Channel channel(
          reactor, cluster_.metrics(), cluster_.make(node, 0),
          {.client_id = Id128::random(reactor.rng()), .keys = &cluster_.keys(), .protocol = replica::kClusterProtocol});
      const Result<void> connected = co_await channel.wait_attempt(cancel);
      co_await channel.close();
      if (connected) break;
      if (connected.reason() == Reason::client_key_revoked) ++refusing;
      if (2 * refusing > nodes.size()) co_return std::string(connected.error().message());
    }
  }
}

Task<void> RemoteFiles::close() {
  if (background_) co_await background_->close();
  files_.reset();
  co_await cluster_.stop_watching();
  co_await cluster_.close();
}

}  // namespace cairn::node
