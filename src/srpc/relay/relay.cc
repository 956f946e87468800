#include "srpc/relay/relay.h"

#include <utility>

#include "srpc/relay/relayed_endpoint.h"
#include "srpc/relay/shared_connection.h"

namespace cairn::srpc::relay {
namespace {

class RelayConnector final : public Connector {
 public:
  RelayConnector(const RelayedEndpoint::Context& context, Destination destination)
      : context_(context), destination_(std::move(destination)) {}

  Task<Result<std::unique_ptr<Endpoint>>> connect(CancelToken /*token*/) override {
    co_return std::unique_ptr<Endpoint>(std::make_unique<RelayedEndpoint>(context_, destination_));
  }
  const std::string& address() const override { return destination_.address; }

 private:
  const RelayedEndpoint::Context context_;
  const Destination destination_;
};

}  // namespace

Relay::Relay(const Context& context)
    : context_(context),
      calls_(context.registry.counter("srpc_client_relayed_calls_total",
                                      "Calls of other reactors that were sent over a shared connection")),
      scope_(context.reactor) {}

std::unique_ptr<Connector> Relay::connector(Reactor& caller, mem::Pool& pool, Destination destination) {
  destination.options.keys = context_.keys;
  return std::make_unique<RelayConnector>(RelayedEndpoint::Context{.reactor = caller, .pool = pool, .relay = *this},
                                          std::move(destination));
}

void Relay::attach(const std::shared_ptr<RelayLink>& link, const Destination& destination) {
  if (scope_.token().cancelled()) return disconnect(link, {CloseReason::connect_failed, "this process is stopping"});
  Key key(destination.address, destination.lane, destination.options.poll_group, destination.options.client_id);
  const auto found = connections_.find(key);
  if (found != connections_.end() && found->second->is_usable()) return found->second->add(link);
  scope_.spawn(&Relay::run, this, std::move(key), destination, link);
}

Task<void> Relay::run(Key key, Destination destination, std::shared_ptr<RelayLink> first) {
  SharedConnection connection(
      {.loop = context_.reactor, .pool = context_.pool, .metrics = channel_metrics_, .calls = calls_}, destination);
  connections_[key] = &connection;
  connection.add(first);
  co_await connection.run(scope_.token());
  const auto found = connections_.find(key);
  if (found != connections_.end() && found->second == &connection) connections_.erase(found);
}

}  // namespace cairn::srpc::relay
