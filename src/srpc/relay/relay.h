// Relay: sends the calls of other reactors of this process over connections that they share. Without it, R reactors
// need R × R connections to a server with R poll groups.
//
//   reactor 1: Channel ── RelayedEndpoint ──┐
//                                           ├─▶ reactor 0: Relay ── SharedConnection ══▶ one poll group of a server
//   reactor 2: Channel ── RelayedEndpoint ──┘
//
// A relayed channel is connected for as long as one real connection lasts. Its calls keep their order, deadlines and
// cancellation, and no payload is copied. It has no notices, pushes or sequences, and the server can't tell it from the
// other channels of the connection.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <tuple>

#include "base/metrics.h"
#include "mem/pool.h"
#include "reactor/reactor.h"
#include "reactor/scope.h"
#include "srpc/channel.h"
#include "srpc/relay/relay_link.h"

namespace cairn::srpc::relay {

// Outlives the run of all reactors that use it.
class Relay {
 public:
  struct Context {
    Reactor& reactor;
    Registry& registry;
    mem::Pool& pool;
    const KeyRing* keys = nullptr;
  };
  explicit Relay(const Context& context);

  // On the thread of `caller`, for a channel without keys: the relay authenticates for it.
  std::unique_ptr<Connector> connector(Reactor& caller, mem::Pool& pool, Destination destination);
  Reactor& reactor() const { return context_.reactor; }

  // These are for the relay's thread.
  void attach(const std::shared_ptr<RelayLink>& link, const Destination& destination);
  // Disconnects all channels, and refuses new ones.
  Task<void> close() { return scope_.close(); }

 private:
  using Key = std::tuple<std::string, uint8_t, uint16_t, Id128>;

  Task<void> run(Key key, Destination destination, std::shared_ptr<RelayLink> first);

  const Context context_;
  Counter& calls_;
  // The relayed channels have counted each call and each failure already.
  Registry unexported_;
  ChannelMetrics channel_metrics_{unexported_};
  std::map<Key, SharedConnection*> connections_;
  Scope scope_;
};

}  // namespace cairn::srpc::relay
