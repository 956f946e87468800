#include "node/reactors/gateway_part.h"

#include <utility>

#include "node/faults/lost_data.h"
#include "node/rotation/key_file_watch.h"

namespace cairn::node {

std::optional<srpc::KeyRing> gateway_keys_of(const NodeSettings& settings, const DataDirectory& directory) {
  if (settings.srpc_keys != "required") return std::nullopt;
  return srpc::KeyRing(directory.cluster_keys());
}

GatewayPart::GatewayPart(const Context& context, Core core)
    : PartBase(context.platform, std::move(core), gateway_keys_of(context.platform.settings, context.directory),
               context.directory.identity().node_id),
      key_file_(context.directory.path() + "/cluster_key"),
      only_address_(context.node.to_string()),
      client_({reactor(), registry(), pool(), *this, context.directory.identity().node_id}, context.map,
              {.keys = key_ring()}),
      doubts_(reactor(), context.join_again),
      volumes_({.part = *this,
                .first = context.first == nullptr ? worker() : *context.first,
                .control = context.control,
                .fronts = context.fronts,
                .direct = client_,
                .leased = {reactor(), registry(), pool(), *this, context.directory.identity().node_id},
                .doubts = &doubts_}) {
  transports().follow(context.map);
  if (index() > 0) return;
  const Id128 gateway = context.directory.identity().node_id;
  links_.emplace(cluster::LinkWatch::Context{reactor(), registry(), *this, key_ring(), client_.map(), gateway},
                 nullptr);
}

std::unique_ptr<srpc::Connector> GatewayPart::make(const control::NodeEntry& node, uint16_t poll_group) {
  control::NodeEntry reached = node;
  reached.address = only_address_.value_or(node.address);
  return transports().make(reached, poll_group);
}

void GatewayPart::open() {
  pool().bind_to_this_thread();
  background_.spawn(&announce_lost_data, &reactor(), &client_, background_.token());
  if (key_ring() != nullptr) background_.spawn(&watch_key_file, &reactor(), key_ring(), key_file_, background_.token());
}

Task<void> GatewayPart::lose() {
  volumes_.host().suspend();
  co_await client_.close();
}

Task<void> GatewayPart::enter_cluster(control::ClusterMap map) {
  co_await client_.close();
  only_address_.reset();
  if (links_) links_->start();
  // It only reads the roster from now on, for which it needs no lease.
  client_.open_again(Id128::random(rng()));
  set_map(map);
}

void GatewayPart::set_map(const control::ClusterMap& map) {
  transports().follow(map);
  volumes_.client().set_map(map);
  client_.set_map(map);
}

Task<void> GatewayPart::stop_serving(Duration grace) {
  co_await volumes_.front().close(grace);
  co_await volumes_.voider().close();  // Leaving a single node closes the connection that it needs.
}

Task<void> GatewayPart::close() {
  co_await background_.close();
  if (links_) co_await links_->close();
  co_await volumes_.close();
  co_await client_.close();
  co_await transports().close();
}

}  // namespace cairn::node
