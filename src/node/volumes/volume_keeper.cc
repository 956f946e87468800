#include "node/volumes/volume_keeper.h"

#include <ranges>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "block/edit_steps.h"
#include "block/pool_losses.h"
#include "node/network/listen_error.h"

namespace cairn::node {

VolumeKeeper::VolumeKeeper(const NodeContext& node, const Part::Shared& shared, ClusterAgent& cluster,
                           const NodePorts& ports)
    : node_(node),
      ports_(ports),
      storage_(node.storage()),
      fronts_{.settings = node.settings,
              .access = ports.volume_access,
              .nvmf = nvmf::ServerGroup(node.parts.count()),
              .nvmf_rdma = NvmfRdma::open(node.settings, ports.nvmf.address(), shared.platform)},
      reactors_(node.parts.make_each([&](Part& part) {
        StorageNode& storage = part.storage();
        return std::make_unique<ReactorVolumes>(
            ReactorVolumes::Context{.part = part,
                                    .first = node.parts.first().worker(),
                                    .control = *this,
                                    .fronts = fronts_,
                                    .direct = storage.client(),
                                    .leased = {part.reactor(), part.registry(), part.pool(), storage.connectors(),
                                               shared.life, &storage.groups()},
                                    .node = node.id()});
      })),
      placer_(node, cluster.operations()),
      manager_({.loop = node.home(),
                .client = reactors_.first().client(),
                .pool = storage_.pool(),
                .wall = node.wall_clock,
                .hosts = *this,
                .own = ports.volume_access.gateway(1, ports.nvmf.address(), ports.iscsi.address(), {}),
                .surveyor = &placer_}),
      cluster_(admission_context(), ports, *this, [this](std::string request) { return admin_(std::move(request)); }),
      converting_(node.home()) {
  if (!ports.volume_access.open_networks.empty()) manager_.staged().note_open_networks();
  connect_reactors();
  cluster.add_health_source([this](cluster::NodeReport& report) { add_health(report); });
}

Admission::Context VolumeKeeper::admission_context() {
  const auto hold = [this](Part& part) { reactors_.of(part).front().hold(); };
  return {.node = node_,
          .manager = manager_,
          .hold_fronts = [this, hold] { return node_.parts.visit(hold); },
          .open_fronts = std::bind_front(&VolumeKeeper::open_fronts, this)};
}

Admission* VolumeKeeper::admission_by_map() {
  if (node_.map().is_cluster()) return &cluster_;
  return &local_;
}

void VolumeKeeper::connect_reactors() {
  for (const auto& part : node_.parts.all()) {
    ReactorVolumes& own = reactors_.of(*part);
    part->storage().on_map([this, &own, &each = *part](const control::ClusterMap& next) {
      each.follow_encryption();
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
  if (admission_ != &local_) co_await local_.retire();
  CO_TRY(co_await admission_->start());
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

void VolumeKeeper::add_health(cluster::NodeReport& report) const {
  if (const Result<void> health = admission_->health(); !health) {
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
  if (!running_ || admission_ != &local_) return;
  admission_ = admission_by_map();
  if (admission_ == &cluster_) converting_.spawn(&VolumeKeeper::enter_cluster, this);
}

Task<void> VolumeKeeper::enter_cluster() {
  // Not from inside StorageNode::set_map.
  co_await storage_.loop().yield();
  co_await local_.retire();
  co_await cluster_.enter(block::ClusterGateway::Hosts::connected);
}

Task<void> VolumeKeeper::open_fronts(uint16_t number) {
  for (const auto& part : std::views::reverse(node_.parts.all())) {
    const auto release = [&] { return reactors_.of(*part).front().release(number); };
    const auto opened = co_await part->worker().ask_plain(node_.home(), release);
    if (!opened) LOG(error, "hosts can't connect to reactor {}: {}", part->index(), opened.error().to_string());
  }
  LOG(info, "serving volumes as gateway {}", number);
}

Task<void> VolumeKeeper::drain() {
  running_ = false;
  admission_->prepare_stop();
  co_await node_.parts.in_parallel(
      [this](Part& part) { return reactors_.of(part).front().close(node_.settings.stop_timeout); });
}

Task<void> VolumeKeeper::stop() {
  co_await converting_.close();
  co_await local_.close();
  co_await cluster_.close();
  co_await manager_.stop();
  co_await placer_.close();
}

Task<void> VolumeKeeper::close() {
  return node_.parts.in_parallel([this](Part& part) { return reactors_.of(part).close(); });
}

std::string VolumeKeeper::node_name(Id128 gateway) const {
  const control::NodeEntry* node = node_.map().find_node(gateway);
  return node == nullptr ? std::string() : node->name;
}

Task<Result<void>> VolumeKeeper::on_all(Step step) {
  return on_each([step = std::move(step)](block::VolumeHost& host, block::LeasedClient&) { return step(host); });
}

Task<Result<void>> VolumeKeeper::on_each(ReactorStep step) {
  const Parts::PartStep run = [this, &step](Part& part) { return reactors_.of(part).run(step); };
  Result<void> first;
  for (const auto& part : node_.parts.all()) {
    // The own one without a hand-over: this is also what /metrics asks.
    auto done = part->index() == 0 ? co_await run(*part) : co_await node_.parts.on_part(part.get(), run);
    if (first) first = std::move(done);
  }
  co_return first;
}

Task<Result<void>> VolumeKeeper::reserve(Id128 volume, block::ReservationCommand command, Time deadline) {
  Admission* const asked = admission_;
  auto done = co_await asked->reserve(volume, command, deadline);
  if (asked == admission_ || done.code() != Errc::unavailable) co_return done;
  // The cluster was formed while the command waited for its turn.
  co_return co_await admission_->reserve(volume, std::move(command), deadline);
}

}  // namespace cairn::node
