#include "node/process/gateway_process.h"

#include <fmt/format.h>

#include <utility>

#include "base/log.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/directory/files.h"
#include "node/directory/last_run.h"
#include "node/machine/host_checks.h"
#include "node/machine/numa_placement.h"
#include "node/monitoring/metrics_page.h"
#include "node/network/listen_error.h"
#include "node/network/ports.h"
#include "node/process/setup_reactor.h"
#include "node/process/waiting.h"
#include "node/web/web_front.h"
#include "reactor/host_name.h"
#include "srpc/verbs/system_connection_manager.h"
#include "srpc/verbs/system_verbs.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

constexpr Duration kAskTime = seconds(5);

control::NodeEntry entry_of(const Address& node) { return {.id = {}, .name = "node", .address = node.to_string()}; }

struct Asking {
  SetupReactor& setup;
  const NodeSettings& settings;
  const srpc::KeyRing* keys;
  Id128 gateway;
  Address node;
};

Task<Result<block::GatewayLink::Place>> ask_for_place(const Asking* asking) {
  struct Nothing final : block::GatewayReactors {
    Task<Result<void>> on_all(Step /*step*/) override { co_return Result<void>(); }
    Task<void> begin(Id128 /*client*/) override { co_return; }
    Task<void> lose() override { co_return; }
    Task<void> bar() override { co_return; }
  } nothing;
  SetupReactor& setup = asking->setup;
  Reactor& reactor = setup.worker().reactor();
  SrpcTransports transports({.reactor = reactor,
                             .registry = setup.registry(),
                             .pool = setup.pool(),
                             .arena = setup.arena(),
                             .settings = asking->settings,
                             .keys = asking->keys,
                             .rails = nullptr,
                             .connection_manager = nullptr,
                             .node = asking->gateway,
                             .poll_group = 0});
  srpc::ChannelMetrics metrics(setup.registry());
  block::GatewayLink link({.loop = reactor,
                           .metrics = metrics,
                           .pool = setup.pool(),
                           .connectors = transports,
                           .node = entry_of(asking->node),
                           .keys = asking->keys,
                           .reactors = nothing});
  auto place = co_await link.find_place(asking->gateway, reactor.now() + kAskTime);
  co_await link.close();
  co_await transports.close();
  co_return place;
}

}  // namespace

GatewayProcess::GatewayProcess(const CommandLine& line, StopSignals& signals)
    : line_(line), signals_(signals), machine_(Machine::probe()), started_(clock_.now()) {}

GatewayProcess::~GatewayProcess() { ASSERT(parts_.empty()); }

template <typename T>
T GatewayProcess::wait_for(std::future<T> future) {
  return wait_while_starting(signals_, std::move(future));
}

Result<void> GatewayProcess::start() {
  raise_file_limit();
  TRY(check_web_settings(settings()));
  TRY(check_host_encryption(settings(), line_.data_directory));
  TRY(directory_, DataDirectory::open(line_.data_directory, rng_, wall_clock_));
  if (!directory_->devices().empty()) {
    return Error(Errc::invalid_argument,
                 fmt::format("{} is the data directory of a storage node; a gateway needs its own (--data)",
                             directory_->path()));
  }
  auto node = resolve_endpoint(settings().gateway_node);
  if (!node) return Error(Errc::invalid_argument, "gateway.node: " + node.error().message());
  node_ = *node;
  TRY(check_srpc_settings(settings(), Address::loopback(0)));
  wait_for(std::async(std::launch::async, [this] { wait_for_last_run(*directory_, settings()); }));
  TRY(take_ports());
  TRY(find_place());
  if (network_encryption(settings(), place_.map) == "off" && !node_.is_loopback()) {
    LOG(warn,
        "the node may send host secrets to this gateway unencrypted; set srpc.tls=required to protect them from "
        "eavesdropping");
  }
  TRY(make_parts());
  TRY(serve());
  return announce();
}

Result<void> GatewayProcess::take_ports() {
  TRY(admin_port_, take_port(settings(), Service::admin));
  TRY(nvmf_port_, take_port(settings(), Service::nvmf));
  TRY(iscsi_port_, take_port(settings(), Service::iscsi));
  TRY(volume_access_, VolumeAccess::of(settings(), nvmf_port_.address(), iscsi_port_.address()));
  return {};
}

// Hosts are told the number, so it must be known before anything is made.
Result<void> GatewayProcess::find_place() {
  TRY(auto setup, SetupReactor::create(rng_));
  std::optional<srpc::KeyRing> keys;
  if (settings().srpc_keys == "required") keys.emplace(directory_->cluster_keys());
  const Asking asking{.setup = *setup,
                      .settings = settings(),
                      .keys = keys ? &*keys : nullptr,
                      .gateway = directory_->identity().node_id,
                      .node = node_};
  for (bool said = false;;) {
    auto place = wait_for(setup->worker().call(&ask_for_place, &asking));
    if (place) {
      place_ = *std::move(place);
      LOG(info, "gateway {} of cluster {}", place_.number, place_.map.cluster.to_string());
      return {};
    }
    // It may be starting, too.
    const bool later = client::out_of_service(place.code()) || place.code() == Errc::closed ||
                       place.code() == Errc::timed_out || place.code() == Errc::busy ||
                       place.code() == Errc::unavailable;
    if (!later) return std::move(place).error().with_context(fmt::format("the node at {}", node_.to_string()));
    if (!std::exchange(said, true)) {
      LOG(warn, "waiting for the node at {}: {}", node_.to_string(), place.error().to_string());
    }
    if (signals_.wait(seconds(1))) {
      LOG(info, "stopped while starting");
      std::_Exit(0);
    }
  }
}

Result<void> GatewayProcess::make_parts() {
  metrics_.emplace(fmt::format("version=\"{}\",cluster=\"{}\"", build_version(), place_.map.cluster.to_string()));
  TRY(const Resources resources, resolve_resources(settings(), machine_));
  warn_of_memory_high(resources, machine_);
  const uint32_t count = resources.reactors;
  TRY(arena_, mem::Arena::create(resources.arena_bytes));
  const auto numa = NumaPlacement::of_machine(settings(), count);
  numa.move(*arena_);
  connection_manager_ = srpc::rdma::system_connection_manager();
  verbs_ = srpc::rdma::system_verbs();
  rails_ = open_srpc_rails(settings(), *verbs_, *arena_);
  volume_front_.emplace(
      VolumeFront::Shared{.settings = settings(),
                          .access = volume_access_,
                          .gateway = place_.number,
                          .nvmf = nvmf::ServerGroup(count),
                          .nvmf_rdma = NvmfRdma::open(settings(), nvmf_port_.address(), *verbs_, arena_->memory())});
  shared_.emplace(GatewayPart::Shared{
      .settings = settings(),
      .arena = *arena_,
      .rails = rails_,
      .connection_manager = *connection_manager_,
      .cluster_keys = directory_->cluster_keys(),
      .key_file = directory_->path() + "/cluster_key",
      .gateway = directory_->identity().node_id,
      .map = place_.map,
      .node = node_.to_string(),
      .volume_front = *volume_front_,
      .reserve =
          [this](Reactor& home, Id128 volume, block::ReservationCommand command, Time deadline) {
            return parts_.front()->worker().ask(home, &GatewayProcess::reserve, this, volume, std::move(command),
                                                deadline);
          },
      .join_family =
          [this](Reactor& home, Id128 volume, Id128 relative, Time deadline) {
            return parts_.front()->worker().ask(home, &GatewayProcess::join_family, this, volume, relative, deadline);
          },
      .join_again =
          [this] { parts_.front()->worker().reactor().post_from_any_thread([this] { link_->join_again(); }); },
      .retire_name =
          [this](Id128 name) {
            parts_.front()->worker().reactor().post_from_any_thread([this, name] { cluster_->retire_name(name); });
          }});
  for (uint32_t i = 0; i < count; ++i) {
    TRY(auto part, GatewayPart::create(*shared_, i, arena_->part(i, count)));
    volume_front_->nvmf.set_reactor(i, part->worker().reactor());
    parts_.push_back(std::move(part));
  }
  for (const auto& part : parts_) {
    for (const auto& other : parts_) {
      if (other != part) part->add_peer(*other);
    }
  }
  GatewayPart& first = *parts_.front();
  make_links();
  monitor_.emplace(Monitor::Context{.ready = [this] { return serving_.load() && joined(); },
                                    .metrics = [this] { return metrics(); }});
  http::Options options;
  options.metrics_label = "listener=\"admin\"";
  options.max_connections = 64;
  monitor_front_.emplace(first.worker().reactor(),
                         http::Server::Context{first.worker().reactor(), first.pool(), first.registry(), wall_clock_},
                         options, *monitor_);
  for (uint32_t i = 0; i < count; ++i) {
    const NumaPlacement::Visit visit(numa, i);
    parts_[i]->worker().start(fmt::format("cairn-{}", i));
  }
  LOG(info, "{} reactors", count);
  return {};
}

void GatewayProcess::make_links() {
  GatewayPart& first = *parts_.front();
  Reactor& reactor = first.worker().reactor();
  channel_metrics_.emplace(first.registry());
  served_.emplace(reactor);
  converting_.emplace(reactor);
  const auto on_cluster = [this] {
    if (converting_->running() == 0) converting_->spawn(&GatewayProcess::follow_into_cluster, this);
  };
  link_.emplace(block::GatewayLink::Context{.loop = reactor,
                                            .metrics = *channel_metrics_,
                                            .pool = first.pool(),
                                            .connectors = first.transports(),
                                            .node = entry_of(node_),
                                            .keys = first.keys(),
                                            .reactors = *this,
                                            .on_cluster = on_cluster});
  cluster_.emplace(
      block::ClusterGateway::Context{.loop = reactor,
                                     .metrics = *channel_metrics_,
                                     .pool = first.pool(),
                                     .connectors = first.transports(),
                                     .keys = first.keys(),
                                     .client = first.client(),
                                     .reactors = *this,
                                     .identity = directory_->identity().node_id,
                                     .map = [&first]() -> const control::ClusterMap& { return first.client().map(); },
                                     .take_map = [this](control::ClusterMap map) { return set_map(std::move(map)); },
                                     .on_first_served = [this](uint16_t) { return note_served(); }});
}

block::Gateway GatewayProcess::own() const {
  return volume_access_.gateway(place_.number, nvmf_port_.address(), iscsi_port_.address(), address_towards(node_));
}

Task<Result<void>> GatewayProcess::join() {
  if (place_.map.is_cluster()) {
    co_await enter_cluster(place_.map);
  } else {
    link_->start(directory_->identity().node_id, own());
    if (co_await link_->wait_served(link_->closed())) co_return Result<void>();
  }
  co_return co_await served_->wait();
}

Task<void> GatewayProcess::follow_into_cluster() {
  const Time deadline = parts_.front()->worker().reactor().now() + kAskTime;
  auto place = co_await link_->find_place(directory_->identity().node_id, deadline);
  // The link asks again.
  if (!place || !place->map.is_cluster()) co_return;
  LOG(info, "the node at {} has formed a cluster", node_.to_string());
  co_await link_->close();
  co_await enter_cluster(std::move(place->map));
}

Task<void> GatewayProcess::enter_cluster(control::ClusterMap map) {
  (void)co_await ask_all(&GatewayPart::enter_cluster, std::move(map));
  in_cluster_ = true;
  co_await cluster_->start(own(), block::ClusterGateway::Hosts::none);
}

Task<void> GatewayProcess::set_map(control::ClusterMap map) {
  if (map.cluster != place_.map.cluster) co_return;
  (void)co_await ask_all(&GatewayPart::set_map, std::move(map));
}

Task<void> GatewayProcess::note_served() {
  served_->set();
  co_return;
}

Task<Result<void>> GatewayProcess::on_each(ReactorStep step) {
  return ask_all(&GatewayPart::run_leased, std::move(step));
}

Task<Result<void>> GatewayProcess::reserve(Id128 volume, block::ReservationCommand command, Time deadline) {
  if (in_cluster_) return cluster_->reserve(volume, std::move(command), deadline);
  return link_->reserve(volume, std::move(command), deadline);
}

Task<Result<void>> GatewayProcess::join_family(Id128 volume, Id128 relative, Time deadline) {
  if (in_cluster_) return cluster_->join_family(volume, relative, deadline);
  return link_->join_family(volume, relative, deadline);
}

Task<Result<void>> GatewayProcess::hurry() {
  cluster_->hurry();
  co_return Result<void>();
}

Task<Result<void>> GatewayProcess::open_monitor() { co_return monitor_front_->open(admin_port_.address()); }

Result<void> GatewayProcess::serve() {
  Worker& first = parts_.front()->worker();
  for (const auto& part : parts_) TRY(wait_for(part->worker().call(&GatewayPart::open, part.get())));
  if (auto opened = wait_for(first.call(&GatewayProcess::open_monitor, this)); !opened) {
    return listen_error(opened.error(), Service::admin, admin_port_.address());
  }
  TRY(wait_for(first.call(&GatewayProcess::join, this)));
  for (const auto& part : parts_) {
    const auto listen = [&](Service service, const Address& at) {
      return wait_for(part->worker().call(&GatewayPart::listen, part.get(), service, at));
    };
    TRY(listen(Service::nvmf, nvmf_port_.address()));
    TRY(listen(Service::iscsi, iscsi_port_.address()));
  }
  return wait_for(first.call(&GatewayPart::listen_rdma, parts_.front().get(), nvmf_port_.address()));
}

Result<void> GatewayProcess::announce() {
  endpoints_ = {{"admin", admin_port_.address().to_string()},
                {"nvmf", nvmf_port_.address().to_string()},
                {"iscsi", iscsi_port_.address().to_string()}};
  for (const auto& [service, address] : endpoints_) LOG(info, "{} at {}", service, address);
  TRY(write_endpoints(endpoints_, *directory_));
  if (!line_.ready_file.empty()) TRY(write_ready_file(line_.ready_file, endpoints_, *directory_, false));
  serving_.store(true);
  LOG(info, "cairnd {} is up as gateway {}", build_version(), place_.number);
  return {};
}

std::string GatewayProcess::metrics() {
  std::vector<Registry::Source> sources = {
      {&metrics_->update({.uptime_seconds = static_cast<uint64_t>((clock_.now() - started_).seconds()),
                          .ready = serving_.load() && joined()}),
       ""}};
  for (size_t i = 0; i < parts_.size(); ++i) {
    sources.push_back({&parts_[i]->registry(), fmt::format("reactor=\"{}\"", i)});
  }
  return metrics_page(sources, settings().metrics_labels);
}

// --- For the link, on the first part's reactor ---

template <typename... Arguments>
Task<Result<void>> GatewayProcess::ask_all(Task<Result<void>> (GatewayPart::*method)(Arguments...),
                                           std::type_identity_t<Arguments>... arguments) {
  Reactor& home = parts_.front()->worker().reactor();
  Result<void> first;
  for (const auto& part : parts_) {
    auto done = co_await part->worker().ask(home, method, part.get(), arguments...);
    if (first) first = std::move(done);
  }
  co_return first;
}

Task<Result<void>> GatewayProcess::on_all(Step step) { return ask_all(&GatewayPart::run_volumes, std::move(step)); }
Task<void> GatewayProcess::begin(Id128 client) { (void)co_await ask_all(&GatewayPart::begin, client); }
// Side by side: a channel that nobody answers takes its time to close.
Task<void> GatewayProcess::lose() {
  Scope all(parts_.front()->worker().reactor());
  for (const auto& part : parts_) all.spawn(&GatewayProcess::lose_on, this, part.get());
  co_await all.join();
}
Task<void> GatewayProcess::lose_on(GatewayPart* part) {
  (void)co_await part->worker().ask(parts_.front()->worker().reactor(), &GatewayPart::lose, part);
}
Task<void> GatewayProcess::bar() { (void)co_await ask_all(&GatewayPart::bar); }

Task<Result<void>> GatewayProcess::leave() {
  co_await monitor_front_->close(seconds(1));
  co_await converting_->close();
  co_await link_->close();
  if (in_cluster_) co_await cluster_->close();
  co_return Result<void>();
}

void GatewayProcess::stop() {
  serving_.store(false);
  if (!line_.ready_file.empty()) remove_file(line_.ready_file);
  if (directory_) remove_file(endpoints_path(directory_->path()));
  const auto all = [this]<typename... Arguments>(Task<Result<void>> (GatewayPart::*method)(Arguments...),
                                                 std::type_identity_t<Arguments>... arguments) {
    std::vector<std::future<Result<void>>> running;
    running.reserve(parts_.size());
    for (const auto& part : parts_) running.push_back(part->worker().call(method, part.get(), arguments...));
    for (auto& one : running) (void)one.get();
  };
  if (link_) {
    (void)parts_.front()->worker().call(&GatewayProcess::hurry, this).get();
    all(&GatewayPart::stop_serving, settings().stop_timeout);
    (void)parts_.front()->worker().call(&GatewayProcess::leave, this).get();
    all(&GatewayPart::close);
  }
  for (const auto& part : parts_) part->worker().stop();
  monitor_front_.reset();
  link_.reset();
  cluster_.reset();
  parts_.clear();
}

}  // namespace cairn::node
