#include "srpc/rdma/managed_links.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <span>
#include <utility>

#include "base/log.h"

namespace cairn::srpc::rdma {
namespace {

constexpr int kBacklog = 128;
// Of each of the two steps that find the way. The rest has the time that its caller gives it.
constexpr Duration kResolving = seconds(2);

}  // namespace

void ManagedLinks::close() {
  listeners_.clear();
  if (poll_ != nullptr) std::exchange(poll_, nullptr)->let_go();
}

VerbResult<void> ManagedLinks::open() {
  if (channel_ != nullptr) return {};
  TRY(channel_, manager_.make_channel());
  poll_ = stream::SocketPoll::make(reactor_, channel_->fd(), *this);
  poll_->arm_in();
  return {};
}

VerbResult<void> ManagedLinks::expect(Link& link) {
  TRY(open());
  QpAddress& address = link.local();
  std::unique_ptr<CmId>& listener = listeners_[address.gid];
  if (listener == nullptr) {
    TRY(auto id, channel_->make_id());
    TRY(id->listen(address_of(address.gid, 0), kBacklog));
    listener = std::move(id);
  }
  address.port = listener->local().port();
  address.token = Id128::random(reactor_.rng());
  address.flags = address.flags | QpAddress::kManaged;
  expected_.emplace(address.token, &link);
  return {};
}

VerbResult<void> ManagedLinks::connect(Link& link, const QpAddress& remote) {
  TRY(open());
  TRY(auto id, channel_->make_id());
  CmId& connection = *id;
  link.keep(std::move(id));
  connecting_.emplace(&connection, Connecting{link, remote.token});
  return connection.resolve_address(address_of(link.local().gid, 0), address_of(remote.gid, remote.port), kResolving);
}

void ManagedLinks::forget(Link& link) {
  expected_.erase(link.local().token);
  if (link.connection() != nullptr) connecting_.erase(link.connection());
}

void ManagedLinks::fail(Link& link, const VerbError& error) {
  metrics_.setup_failed(error);
  link.fail(link.rail().device().explain(error).message());
}

void ManagedLinks::on_poll_in(bool) {
  for (;;) {
    CmEvent event;
    const auto taken = channel_->take_event(event);
    if (!taken) {
      // Nobody would hear of those any more.
      LOG(error, "srpc: {}", taken.error().to_string());
      while (!connecting_.empty()) {
        Link& link = connecting_.begin()->second.link;
        forget(link);
        fail(link, taken.error());
      }
      return;
    }
    if (!*taken) return;
    on_event(std::move(event));
  }
}

void ManagedLinks::on_event(CmEvent event) {
  if (event.kind == CmEvent::Kind::connect_request) return on_request(std::move(event));
  if (event.kind == CmEvent::Kind::device_removed) {
    // Its links hear it from their rail.
    std::erase_if(listeners_, [&](const auto& listener) { return listener.second.get() == event.id; });
    return;
  }
  const auto found = connecting_.find(event.id);
  // One that is connected: its end is told by the TCP connection beside it.
  if (found == connecting_.end()) return;
  Link& link = found->second.link;
  auto done = event.kind == CmEvent::Kind::failed ? std::unexpected(VerbError{event.call, event.error})
                                                  : go_on(found->second, *event.id, event.kind);
  if (done) return;
  forget(link);
  fail(link, done.error());
}

VerbResult<void> ManagedLinks::go_on(Connecting& client, CmId& id, CmEvent::Kind kind) {
  Link& link = client.link;
  switch (kind) {
    case CmEvent::Kind::address_resolved: {
      const RailOptions& rail = link.rail().device().options();
      if (id.device() == rail.device && id.port() == rail.port) return id.resolve_route(kResolving);
      // The queue pair is made already, and on another one.
      return std::unexpected(VerbError{Verb::resolve_addr, EXDEV});
    }
    case CmEvent::Kind::route_resolved: {
      TRY(id.ready(link.queue_pair(), link.access()));
      ConnectOptions terms = link.terms();
      terms.private_data = std::as_bytes(std::span(client.token.bytes));
      return id.connect(link.queue_pair(), terms);
    }
    case CmEvent::Kind::connect_response:
      TRY(id.ready(link.queue_pair(), link.access()));
      TRY(id.establish());
      break;
    case CmEvent::Kind::established:
      break;
    default:
      return {};
  }
  forget(link);
  link.open();
  return {};
}

void ManagedLinks::on_request(CmEvent request) {
  Id128 token;
  if (request.private_data.size() < sizeof token) return;
  // cairn-allow(memcpy): framing, never payload
  std::memcpy(&token, request.private_data.data(), sizeof token);
  const auto found = expected_.find(token);
  // Given up meanwhile, or a stranger's. Its end refuses it.
  if (found == expected_.end()) return;
  Link& link = *found->second;
  expected_.erase(found);
  CmId& id = *request.incoming;
  link.keep(std::move(request.incoming));
  auto accepted = id.ready(link.queue_pair(), link.access());
  if (accepted) accepted = id.accept(link.queue_pair(), link.terms());
  if (!accepted) return fail(link, accepted.error());
  link.open();
}

}  // namespace cairn::srpc::rdma
