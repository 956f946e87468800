#include "node/reactors/gateway_part.h"

#include <utility>

#include "node/config/reactor_settings.h"
#include "node/faults/lost_data.h"
#include "node/network/listen_error.h"
#include "node/rotation/key_file_watch.h"

namespace cairn::node {
namespace {

std::optional<srpc::KeyRing> gateway_keys_of(const GatewayPart::Shared& shared) {
  if (shared.settings.srpc_keys != "required") return std::nullopt;
  return srpc::KeyRing(shared.cluster_keys);
}

}  // namespace

Result<std::unique_ptr<GatewayPart>> GatewayPart::create(Shared& shared, uint32_t index, std::span<std::byte> memory) {
  auto rng = std::make_unique<SystemRng>();
  auto registry = std::make_unique<Registry>();
  TRY(auto reactor, make_reactor(shared.settings, index, memory, *rng, *registry));
  return std::unique_ptr<GatewayPart>(
      new GatewayPart(shared, index, memory, std::move(rng), std::move(registry), std::move(reactor)));
}

GatewayPart::GatewayPart(Shared& shared, uint32_t index, std::span<std::byte> memory, std::unique_ptr<SystemRng> rng,
                         std::unique_ptr<Registry> registry, std::unique_ptr<Reactor> reactor)
    : shared_(shared),
      rng_(std::move(rng)),
      registry_owner_(std::move(registry)),
      registry_(*registry_owner_),
      worker_(std::move(reactor)),
      pool_(worker_.reactor(), registry_, memory, reserve_of(memory.size()), reserve_of(memory.size())),
      home_mail_(worker_.reactor(), pool_),
      zero_copy_(pool_, registry_, {.enabled = shared.settings.memory_zero_copy == "auto"}),
      keys_(gateway_keys_of(shared)),
      transports_({.reactor = worker_.reactor(),
                   .registry = registry_,
                   .pool = pool_,
                   .arena = shared.arena,
                   .settings = shared.settings,
                   .keys = keys(),
                   .rails = &shared.rails,
                   .connection_manager = &shared.connection_manager,
                   .node = shared.gateway,
                   .poll_group = static_cast<uint16_t>(index)}),
      client_({worker_.reactor(), registry_, pool_, to_node_, shared.gateway}, shared.map, {.keys = keys()}),
      volume_client_(client_, {worker_.reactor(), registry_, pool_, to_node_, shared.gateway}, shared.map, keys(),
                     shared.retire_name),
      doubts_(worker_.reactor(), shared.join_again),
      voider_(worker_.reactor(), client_),
      volumes_({worker_.reactor(), volume_client_, pool_, *this, &doubts_, shared.volume_front.write_order, Id128{},
                &voider_}),
      volume_front_(shared.volume_front, index, worker_.reactor(), pool_, zero_copy_, registry_, volumes_, *rng_) {
  transports_.follow(shared.map);
  if (index > 0) return;
  links_.emplace(
      cluster::LinkWatch::Context{worker_.reactor(), registry_, to_node_, keys(), client_.map(), shared.gateway},
      nullptr);
}

std::unique_ptr<srpc::Connector> GatewayPart::ToNode::make(const control::NodeEntry& node, uint16_t poll_group) {
  control::NodeEntry reached = node;
  if (!part_.in_cluster_) reached.address = part_.shared_.node;
  return part_.transports_.make(reached, poll_group);
}

Task<Result<void>> GatewayPart::open() {
  pool_.bind_to_this_thread();
  background_.spawn(&announce_lost_data, &worker_.reactor(), &client_, background_.token());
  if (keys_) background_.spawn(&watch_key_file, &worker_.reactor(), &*keys_, shared_.key_file, background_.token());
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::listen(Service service, Address at) {
  if (auto opened = volume_front_.open(service, at); !opened) co_return listen_error(opened.error(), service, at);
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::listen_rdma(Address at) {
  volume_front_.listen_rdma(at);
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::begin(Id128 client) {
  client_.open_again(client);
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::lose() {
  volumes_.suspend();
  co_await client_.close();
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::bar() {
  volumes_.bar();
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::enter_cluster(control::ClusterMap map) {
  co_await client_.close();
  if (!std::exchange(in_cluster_, true) && links_) links_->start();
  // It only reads the roster from now on, for which it needs no lease.
  client_.open_again(Id128::random(*rng_));
  co_return co_await set_map(std::move(map));
}

Task<Result<void>> GatewayPart::set_map(control::ClusterMap map) {
  transports_.follow(map);
  volume_client_.set_map(map);
  client_.set_map(std::move(map));
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::reserve(Id128 volume, block::ReservationCommand command, client::CallContext context) {
  return shared_.reserve(worker_.reactor(), volume, std::move(command), context.deadline);
}

Task<Result<void>> GatewayPart::join_family(Id128 volume, Id128 relative, client::CallContext context) {
  return shared_.join_family(worker_.reactor(), volume, relative, context.deadline);
}

Task<Result<void>> GatewayPart::stop_serving(Duration grace) {
  co_await volume_front_.close(grace);
  co_await voider_.close();  // Leaving a single node closes the connection that it needs.
  co_return Result<void>();
}

Task<Result<void>> GatewayPart::close() {
  volumes_.close();
  co_await background_.close();
  if (links_) co_await links_->close();
  co_await volume_client_.close();
  co_await client_.close();
  co_await transports_.close();
  co_return Result<void>();
}

}  // namespace cairn::node
