#include "srpc/relay/relayed_endpoint.h"

#include <utility>

#include "mem/loan.h"
#include "srpc/relay/shared_connection.h"

namespace cairn::srpc::relay {

void deliver(const std::shared_ptr<RelayLink>& link, RelayedMessage message) {
  link->caller.post_from_any_thread([link, sent = std::move(message)]() mutable {
    if (link->endpoint != nullptr) link->endpoint->receive(sent);
  });
}

void disconnect(const std::shared_ptr<RelayLink>& link, Close why) {
  link->caller.post_from_any_thread([link, reason = std::move(why)] {
    if (link->endpoint != nullptr) link->endpoint->close(reason);
  });
}

RelayedEndpoint::RelayedEndpoint(const Context& context, const Destination& destination)
    : context_(context),
      destination_(destination),
      link_(std::make_shared<RelayLink>(context.reactor)),
      last_received_(context.reactor.now()) {
  link_->endpoint = this;
}

RelayedEndpoint::~RelayedEndpoint() {
  RelayedEndpoint::close({CloseReason::done, ""});
  link_->endpoint = nullptr;
}

void RelayedEndpoint::send(Header header, std::span<const std::byte> metadata, mem::BufChain&& data,
                           mem::BufChain&& reply_memory) {
  if (!open_ || header.kind == Kind::goodbye) return;
  Relay& relay = context_.relay;
  if (header.kind == Kind::hello) {
    return relay.reactor().post_from_any_thread([&relay, link = link_, to = destination_] { relay.attach(link, to); });
  }
  RelayedMessage message{.header = header,
                         .metadata = {metadata.begin(), metadata.end()},
                         .data = mem::lend(context_.pool, std::move(data)),
                         .reply_memory = mem::lend(context_.pool, std::move(reply_memory)),
                         // Absolute, so that a stalled relay does not prolong the call.
                         .deadline = context_.reactor.now() + microseconds(header.time_us)};
  relay.reactor().post_from_any_thread([link = link_, sent = std::move(message)]() mutable {
    if (link->connection != nullptr) link->connection->forward(link, std::move(sent));
  });
}

void RelayedEndpoint::receive(RelayedMessage& message) {
  if (!open_) return;
  last_received_ = context_.reactor.now();
  Incoming incoming{.header = message.header,
                    .metadata = {message.metadata.data(), message.metadata.size()},
                    .data = std::move(message.data),
                    .arrived = last_received_};
  events_->on_message(incoming);
}

void RelayedEndpoint::close(Close why) {
  if (!std::exchange(open_, false)) return;
  close_ = std::move(why);
  context_.relay.reactor().post_from_any_thread([link = link_] {
    if (link->connection != nullptr) link->connection->remove(link);
    link->caller.post_from_any_thread([link] {
      if (link->endpoint != nullptr) link->endpoint->events_->on_closed(link->endpoint->close_);
    });
  });
}

}  // namespace cairn::srpc::relay
