// RelayLink: what a channel's endpoint and the reactor that relays its calls know of each other.
#pragma once

#include <boost/container/small_vector.hpp>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "mem/buf_chain.h"
#include "reactor/cancel.h"
#include "reactor/reactor.h"
#include "srpc/channel.h"
#include "srpc/wire.h"

namespace cairn::srpc::relay {

class RelayedEndpoint;
class SharedConnection;

// Channels share a connection if their address, lane, poll group and client id are equal.
struct Destination {
  std::string address;
  uint8_t lane = 0;
  ChannelOptions options{};  // The relay uses its own keys.
  // Called on the relay's thread.
  std::function<std::unique_ptr<Connector>()> make_connector;
};

// Its buffers are on loan from the sender's thread.
struct RelayedMessage {
  Header header{};
  boost::container::small_vector<std::byte, 128> metadata{};
  mem::BufChain data{};
  mem::BufChain reply_memory{};
  Time deadline = Time::never();
};

struct RelayLink {
  explicit RelayLink(Reactor& its_caller) : caller(its_caller) {}

  Reactor& caller;
  // Only for the caller's thread.
  RelayedEndpoint* endpoint = nullptr;
  // Only for the relay's thread.
  SharedConnection* connection = nullptr;
  std::map<uint64_t, CancelSource*> calls;  // by the caller's request id
};

// For the relay's thread.
void deliver(const std::shared_ptr<RelayLink>& link, RelayedMessage message);
void disconnect(const std::shared_ptr<RelayLink>& link, Close why);

}  // namespace cairn::srpc::relay
