#include "node/volumes/admission.h"

#include <utility>

#include "base/log.h"
#include "client/outages.h"
#include "node/faults/fault_detector.h"
#include "reactor/backoff.h"

namespace cairn::node {
namespace {

Task<void> serve_client_until(const Parts* parts, Id128 client, Time until) {
  return parts->visit([client, until](Part& part) { part.storage().server().serve_until(client, until); });
}

// Side by side: what it has begun may take its time.
Task<void> expel_client(const Parts* parts, Id128 client) {
  return parts->in_parallel([client](Part& part) { return part.storage().server().expel(client); });
}

}  // namespace

LocalAdmission::LocalAdmission(Context context)
    : context_(std::move(context)),
      gateways_({.loop = context_.node.home(),
                 .client = context_.node.storage().client(),
                 .pool = context_.node.storage().pool(),
                 .map = [this] { return context_.node.storage().groups().map_source().update_for(0); },
                 .serve_until = std::bind_front(&serve_client_until, &context_.node.parts),
                 .expel = std::bind_front(&expel_client, &context_.node.parts),
                 .old_clients = &context_.node.storage().old_clients()}) {
  gateways_.register_with(context_.node.storage().server());
}

Task<Result<void>> LocalAdmission::start() {
  gateways_.open(context_.manager);
  const bool needs_quorum = context_.node.map().groups.front().replicated();
  auto started = co_await context_.manager.start({.deadline = scope_.loop().now() + seconds(needs_quorum ? 5 : 30)});
  if (started) co_return started;
  if (!client::out_of_service(started.code()) && !client::is_unreachable(started.code()))
    co_return std::move(started).error().with_context("reading the volume catalog");
  // What works must not wait for a missing or slow device. The manager goes on trying.
  LOG(error, "can't serve volumes yet: can't read the volume catalog: {}", started.error().message());
  co_await context_.hold_fronts();
  health_ = Error(Errc::unavailable, "it can't read the volume catalog");
  scope_.spawn(&LocalAdmission::open_with_catalog, this);
  co_return Result<void>();
}

Task<void> LocalAdmission::open_with_catalog() {
  const auto has_catalog = [this] { return is_managing(); };
  if (!co_await poll_until(scope_.loop(), {milliseconds(50)}, Time::never(), scope_.token(), has_catalog)) co_return;
  co_await context_.open_fronts(1);
  health_ = {};
}

Task<void> LocalAdmission::close() {
  co_await scope_.close();
  co_await gateways_.close();
}

ClusterAdmission::ClusterAdmission(Context context, const NodePorts& ports, block::LeasedReactors& reactors,
                                   AdminHandler admin)
    : context_(std::move(context)),
      ports_(ports),
      leases_({.loop = node_.home(),
               .map = std::bind_front(&NodeContext::map, &node_),
               .serve_until = std::bind_front(&serve_client_until, &node_.parts)}),
      election_({.loop = node_.home(),
                 .client = node_.storage().client(),
                 .node = node_.id(),
                 .map = std::bind_front(&NodeContext::map, &node_),
                 .admin = std::move(admin),
                 .is_suspect = [this] { return node_.storage().faults().is_suspect(); },
                 .is_demoted = [this] { return node_.storage().faults().is_demoted(); }}),
      gateway_({.loop = node_.home(),
                .metrics = metrics_,
                .pool = node_.storage().pool(),
                .connectors = node_.storage().connectors(),
                .keys = &node_.parts.first().keys(),
                .client = node_.storage().client(),
                .reactors = reactors,
                .identity = node_.id(),
                .map = std::bind_front(&NodeContext::map, &node_),
                .manager = &election_,
                .on_first_served = context_.open_fronts}) {
  leases_.register_with(node_.storage().server());
  election_.register_with(node_.storage().server());
}

Task<Result<void>> ClusterAdmission::start() {
  co_await context_.hold_fronts();
  co_await enter(block::ClusterGateway::Hosts::none);
  co_return Result<void>();
}

Task<void> ClusterAdmission::enter(block::ClusterGateway::Hosts hosts) {
  ASSERT(!has_entered_);
  has_entered_ = true;
  co_await context_.manager.end_term();
  election_.start(context_.manager);
  const control::NodeEntry* self = node_.map().find_node(node_.id());
  const Address own = self == nullptr ? Address() : Address::parse(self->address).value_or(Address());
  const uint16_t number = hosts == block::ClusterGateway::Hosts::connected ? 1 : 0;
  co_await gateway_.start(ports_.volume_access.gateway(number, ports_.nvmf.address(), ports_.iscsi.address(), own),
                          hosts);
}

Task<void> ClusterAdmission::close() {
  if (has_entered_) {
    co_await gateway_.close();
    co_await election_.close();
  }
  co_await leases_.close();
}

}  // namespace cairn::node
