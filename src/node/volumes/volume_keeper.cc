#include "node/volumes/volume_keeper.h"

#include <ranges>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "block/edit_steps.h"
#include "block/pool_losses.h"
#include "client/outages.h"
#include "node/faults/fault_detector.h"
#include "node/network/listen_error.h"
#include "reactor/backoff.h"

namespace cairn::node {
namespace {

Task<Result<void>> release_front(VolumeFront* front, uint16_t number) { co_return front->release(number); }

// Each reactor gets its own copy of what the step has captured.
Task<Result<void>> run_volume_step(block::LeasedReactors::ReactorStep step, ReactorVolumes* volumes) {
  co_return co_await step(volumes->host(), volumes->client());
}

}  // namespace

VolumeKeeper::VolumeKeeper(const NodeContext& node, const Part::Shared& shared, ClusterAgent& cluster,
                           const NodePorts& ports, srpc::rdma::Verbs& verbs)
    : node_(node),
      ports_(ports),
      storage_(node.parts.first().storage()),
      fronts_{.settings = node.settings,
              .access = ports.volume_access,
              .nvmf = nvmf::ServerGroup(node.parts.count()),
              .nvmf_rdma = NvmfRdma::open(node.settings, ports.nvmf.address(), verbs, shared.arena.memory())},
      reactors_(node.parts.make_each([&](Part& part) {
        return std::make_unique<ReactorVolumes>(part, shared, fronts_, static_cast<VolumeControl&>(*this));
      })),
      placer_(node, cluster.operations()),
      manager_({.loop = node.home(),
                .client = reactors_.first().client(),
                .pool = storage_.pool(),
                .wall = node.wall_clock,
                .hosts = *this,
                .own = ports.volume_access.gateway(1, ports.nvmf.address(), ports.iscsi.address(), {}),
                .surveyor = &placer_}),
      gateway_service_({.loop = node.home(),
                        .client = storage_.client(),
                        .pool = storage_.pool(),
                        .map = [this] { return storage_.groups().map_source().update_for(0); },
                        .serve_until = std::bind_front(&VolumeKeeper::serve_until, this),
                        .expel = std::bind_front(&VolumeKeeper::expel, this),
                        .old_clients = &storage_.old_clients()}),
      channel_metrics_(node.parts.first().registry()),
      leases_({.loop = node.home(),
               .map = std::bind_front(&VolumeKeeper::map, this),
               .serve_until = std::bind_front(&VolumeKeeper::serve_until, this)}),
      election_({.loop = node.home(),
                 .client = storage_.client(),
                 .node = node.id(),
                 .map = std::bind_front(&VolumeKeeper::map, this),
                 .admin = [this](std::string request) { return admin_(std::move(request)); },
                 .is_suspect = [this] { return storage_.faults().is_suspect(); },
                 .is_demoted = [this] { return storage_.faults().is_demoted(); }}),
      gateway_({.loop = node.home(),
                .metrics = channel_metrics_,
                .pool = storage_.pool(),
                .connectors = storage_.connectors(),
                .keys = &node.parts.first().keys(),
                .client = storage_.client(),
                .reactors = *this,
                .identity = node.id(),
                .map = std::bind_front(&VolumeKeeper::map, this),
                .manager = &election_,
                .on_first_served = [this](uint16_t number) { return open_fronts(number); }}),
      converting_(node.home()) {
  gateway_service_.register_with(storage_.server());
  leases_.register_with(storage_.server());
  election_.register_with(storage_.server());
  if (!ports.volume_access.open_networks.empty()) manager_.staged().note_open_networks();
  connect_reactors();
  cluster.add_health_source([this](cluster::NodeReport& report) { add_health(report); });
}

void VolumeKeeper::connect_reactors() {
  for (const auto& part : node_.parts.all()) {
    ReactorVolumes& own = reactors_.of(*part);
    part->storage().on_map([this, &own](const control::ClusterMap& next) {
      own.client().set_map(next);
      if (&own == &reactors_.first()) on_map();
    });
    for (const auto& other : node_.parts.all()) {
      if (other != part) own.front().add_peer(other->worker(), reactors_.of(*other).front());
    }
  }
}

Task<Result<void>> VolumeKeeper::start() {
  ASSERT(admin_);
  if (map().is_cluster()) {
    co_await hold_fronts();
    co_await enter_cluster(block::ClusterGateway::Hosts::none);
  } else {
    CO_TRY(co_await start_alone());
  }
  running_ = true;
  placer_.start(manager_);
  on_map();
  CO_TRY(co_await listen(Service::nvmf, ports_.nvmf.address()));
  CO_TRY(co_await listen(Service::iscsi, ports_.iscsi.address()));
  reactors_.first().front().listen_rdma(ports_.nvmf.address());
  co_return Result<void>();
}

Task<Result<void>> VolumeKeeper::listen(Service service, Address at) {
  const Result<void> opened =
      co_await node_.parts.try_each([&](Part& part) { return reactors_.of(part).front().open(service, at); });
  if (!opened) co_return listen_error(opened.error(), service, at);
  node_.endpoints[std::string(service_name(service))] = at.to_string();
  co_return Result<void>();
}

Task<void> VolumeKeeper::hold_fronts() {
  return node_.parts.visit([this](Part& part) { reactors_.of(part).front().hold(); });
}

Task<Result<void>> VolumeKeeper::start_alone() {
  gateway_service_.open(manager_);
  const bool needs_quorum = map().groups.front().replicated();
  auto started = co_await manager_.start({.deadline = storage_.loop().now() + seconds(needs_quorum ? 5 : 30)});
  // What works must not wait for a missing or slow device. The manager goes on trying.
  if (client::out_of_service(started.code()) || client::is_unreachable(started.code())) {
    LOG(error, "can't serve volumes yet: can't read the volume catalog: {}", started.error().message());
    co_await hold_fronts();
    alone_health_ = Error(Errc::unavailable, "it can't read the volume catalog");
    converting_.spawn(&VolumeKeeper::open_with_catalog, this);
    co_return Result<void>();
  }
  if (!started) co_return std::move(started).error().with_context("reading the volume catalog");
  co_return started;
}

Task<void> VolumeKeeper::open_with_catalog() {
  const auto has_catalog = [this] { return running_ && manager_.known(); };
  if (!co_await poll_until(storage_.loop(), {milliseconds(50)}, Time::never(), converting_.token(), has_catalog))
    co_return;
  co_await open_fronts(1);
  alone_health_ = {};
}

void VolumeKeeper::add_health(cluster::NodeReport& report) const {
  if (const Result<void> health = map().is_cluster() ? gateway_.health() : alone_health_; !health) {
    report.volume_problem = health.error().message();
    report.volumes_pending = health.code() != Errc::no_space;  // no_space: there are too many gateways
  }
  if (running_) report.widths_epoch = placer_.widths_epoch(manager_);
  if (auto alarm = loss_alarm()) report.alarms.push_back(*std::move(alarm));
}

std::optional<Alarm> VolumeKeeper::loss_alarm() const {
  if (!running_) return std::nullopt;
  const block::PoolLosses losses(storage_.client());
  if (losses.empty()) return std::nullopt;
  const block::Catalog& catalog = manager_.catalog();
  std::optional<Alarm> of_staged;
  for (const auto& [name, volume] : catalog.volumes) {
    if (!losses.affect(catalog.chain(volume.layer))) continue;
    if (block::is_staged(volume)) {
      of_staged = Alarm{.code = health_code::kVolumeDataLost,
                        .what = fmt::format("the temporary volume {} of a backup job may have lost data", name),
                        .danger = "the job fails; a standby can't be promoted until it has applied another backup",
                        .cure = "find the job with cairn backup jobs, cancel it, and start it again",
                        .unhealthy = false};
      continue;
    }
    return Alarm{
        .code = health_code::kVolumeDataLost,
        .what = fmt::format("volume {} may have lost data; cairn check lost lists all such volumes", name),
        .danger = "I/O to the lost ranges fails; after a recovery they may instead hold older data or zeroes",
        .cure = fmt::format("save what is readable (see cairn volume salvage --help); then let the rest read as "
                            "zeroes, also in its snapshots and possibly its clones: cairn volume accept-loss {}",
                            name)};
  }
  return of_staged;
}

void VolumeKeeper::on_map() {
  if (!running_ || in_cluster_ || !map().is_cluster()) return;
  converting_.spawn(&VolumeKeeper::enter_cluster, this, block::ClusterGateway::Hosts::connected);
}

Task<void> VolumeKeeper::enter_cluster(block::ClusterGateway::Hosts hosts) {
  in_cluster_ = true;
  // Not from inside StorageNode::set_map.
  co_await storage_.loop().yield();
  co_await gateway_service_.retire();
  co_await manager_.end_term();
  election_.start(manager_);
  const control::NodeEntry* self = map().find_node(node_.id());
  const Address own = self == nullptr ? Address() : Address::parse(self->address).value_or(Address());
  const uint16_t number = hosts == block::ClusterGateway::Hosts::connected ? 1 : 0;
  co_await gateway_.start(ports_.volume_access.gateway(number, ports_.nvmf.address(), ports_.iscsi.address(), own),
                          hosts);
}

Task<void> VolumeKeeper::open_fronts(uint16_t number) {
  Reactor& home = node_.home();
  for (const auto& part : std::views::reverse(node_.parts.all())) {
    const auto opened = co_await part->worker().ask(home, &release_front, &reactors_.of(*part).front(), number);
    if (!opened) LOG(error, "hosts can't connect to reactor {}: {}", part->index(), opened.error().to_string());
  }
  LOG(info, "serving volumes as gateway {}", number);
}

Task<void> VolumeKeeper::drain() {
  running_ = false;
  gateway_.hurry();
  // Before the gateways stop: see VolumeManager::cancel().
  if (!in_cluster_) manager_.cancel();
  co_await node_.parts.in_parallel(
      [this](Part& part) { return reactors_.of(part).front().close(node_.settings.stop_timeout); });
}

Task<void> VolumeKeeper::stop() {
  co_await converting_.close();
  co_await gateway_service_.close();
  if (in_cluster_) {
    co_await gateway_.close();
    co_await election_.close();
  }
  co_await leases_.close();
  co_await manager_.stop();
  co_await placer_.close();
}

Task<void> VolumeKeeper::close() {
  return node_.parts.in_parallel([this](Part& part) { return reactors_.of(part).close(); });
}

std::string VolumeKeeper::node_name(Id128 gateway) const {
  const control::NodeEntry* node = in_cluster_ ? map().find_node(gateway) : nullptr;
  return node == nullptr ? std::string() : node->name;
}

void VolumeKeeper::retire_name(Id128 name) {
  node_.home().post_from_any_thread([this, name] { gateway_.retire_name(name); });
}

Task<void> VolumeKeeper::serve_until(Id128 client, Time until) {
  return node_.parts.visit([client, until](Part& part) { part.storage().server().serve_until(client, until); });
}

Task<void> VolumeKeeper::expel(Id128 client) {
  // Side by side: what it has begun may take its time.
  return node_.parts.in_parallel([client](Part& part) { return part.storage().server().expel(client); });
}

Task<Result<void>> VolumeKeeper::on_all(Step step) {
  return on_each([step = std::move(step)](block::VolumeHost& host, block::LeasedClient&) { return step(host); });
}

Task<Result<void>> VolumeKeeper::on_each(ReactorStep step) {
  const Parts::PartStep run = [this, &step](Part& part) { return run_volume_step(step, &reactors_.of(part)); };
  Result<void> first;
  for (const auto& part : node_.parts.all()) {
    // The own one without a hand-over: this is also what /metrics asks.
    auto done = part->index() == 0 ? co_await run(*part) : co_await node_.parts.on_part(part.get(), run);
    if (first) first = std::move(done);
  }
  co_return first;
}

Task<Result<void>> VolumeKeeper::reserve(Reactor& home, Id128 volume, block::ReservationCommand command,
                                         Time deadline) {
  // A token belongs to its thread, so the deadline alone goes with the command.
  return node_.parts.first().worker().ask(home, &VolumeKeeper::reserve_here, this, volume, std::move(command),
                                          deadline);
}

Task<Result<void>> VolumeKeeper::reserve_here(Id128 volume, block::ReservationCommand command, Time deadline) {
  if (!in_cluster_) {
    auto done = co_await manager_.reserve(volume, command, {.deadline = deadline});
    // Otherwise the cluster was formed while the command waited for its turn.
    if (!in_cluster_ || done.code() != Errc::unavailable) co_return done;
  }
  co_return co_await gateway_.reserve(volume, std::move(command), deadline);
}

Task<Result<void>> VolumeKeeper::join_family(Reactor& home, Id128 volume, Id128 relative, Time deadline) {
  return node_.parts.first().worker().ask(home, &VolumeKeeper::join_family_here, this, volume, relative, deadline);
}

Task<Result<void>> VolumeKeeper::join_family_here(Id128 volume, Id128 relative, Time deadline) {
  if (in_cluster_) return gateway_.join_family(volume, relative, deadline);
  return manager_.join_family(volume, relative, {.deadline = deadline});
}

}  // namespace cairn::node
