// RelayedEndpoint: a channel's end of a connection that another reactor owns (relay.h).
//
// Invariant: on_closed comes only when the relay has confirmed the close, so no buffer is between the threads then.
#pragma once

#include <memory>
#include <span>
#include <string>

#include "mem/pool.h"
#include "srpc/relay/relay.h"
#include "srpc/relay/relay_link.h"
#include "srpc/transport.h"

namespace cairn::srpc::relay {

class RelayedEndpoint final : public Endpoint {
 public:
  struct Context {
    Reactor& reactor;
    mem::Pool& pool;
    Relay& relay;
  };
  // `destination` outlives the endpoint.
  RelayedEndpoint(const Context& context, const Destination& destination);
  ~RelayedEndpoint() override;

  void start(EndpointEvents& events) override { events_ = &events; }
  using Endpoint::send;
  void send(Header header, std::span<const std::byte> metadata, mem::BufChain&& data,
            mem::BufChain&& reply_memory) override;
  void close(Close why) override;
  bool is_open() const override { return open_; }
  EndpointStatus status() const override { return {.last_received = last_received_}; }
  // The reply's memory is filled by another thread, so the channel must give it away as it does for RDMA.
  Caps caps() const override { return {.name = "relayed", .one_sided = true}; }
  const std::string& peer() const override { return destination_.address; }

  // Only servers use this flow control, and the shared connection limits the size of replies.
  size_t queued_bytes() const override { return 0; }
  void tell_when_sent() override {}
  void pause() override {}
  void resume() override {}
  void limit_data(size_t /*max_bytes*/) override {}

  void receive(RelayedMessage& message);

 private:
  const Context context_;
  const Destination& destination_;
  const std::shared_ptr<RelayLink> link_;
  EndpointEvents* events_ = nullptr;
  bool open_ = true;
  Close close_;
  Time last_received_;
};

}  // namespace cairn::srpc::relay
