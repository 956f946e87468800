#include "node/process/gateway_process.h"

#include <fmt/format.h>

#include <utility>

#include "base/log.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/directory/files.h"
#include "node/directory/last_run.h"
#include "node/machine/host_checks.h"
#include "node/monitoring/metrics_page.h"
#include "node/network/listen_error.h"
#include "node/network/ports.h"
#include "node/process/waiting.h"
#include "node/web/web_front.h"
#include "reactor/host_name.h"
#include "version/build_version.h"

namespace cairn::node {
namespace {

constexpr Duration kAskTime = seconds(5);

control::NodeEntry entry_of(const Address& node) { return {.id = {}, .name = "node", .address = node.to_string()}; }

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

Task<Result<block::GatewayLink::Place>> GatewayProcess::ask_for_place(SetupReactor* setup) {
  Reactor& reactor = setup->worker().reactor();
  const Id128 gateway = directory_->identity().node_id;
  const std::optional<srpc::KeyRing> ring = gateway_keys_of(settings(), *directory_);
  const srpc::KeyRing* keys = ring ? &*ring : nullptr;
  SrpcTransports transports({.reactor = reactor,
                             .registry = setup->registry(),
                             .pool = setup->pool(),
                             .arena = setup->arena(),
                             .settings = settings(),
                             .keys = keys,
                             .rails = nullptr,
                             .connection_manager = nullptr,
                             .node = gateway,
                             .poll_group = 0});
  srpc::ChannelMetrics metrics(setup->registry());
  // It is never started, and so steers no reactors.
  block::GatewayLink link({.loop = reactor,
                           .metrics = metrics,
                           .pool = setup->pool(),
                           .connectors = transports,
                           .node = entry_of(node_),
                           .keys = keys,
                           .reactors = *this});
  auto place = co_await link.find_place(gateway, reactor.now() + kAskTime);
  co_await link.close();
  co_await transports.close();
  co_return place;
}

// Hosts are told the number, so it must be known before anything is made.
Result<void> GatewayProcess::find_place() {
  TRY(auto setup, SetupReactor::create(rng_));
  for (bool said = false;;) {
    auto place = wait_for(setup->worker().call(&GatewayProcess::ask_for_place, this, setup.get()));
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
  TRY(mem::Arena arena, mem::Arena::create(resources.arena_bytes));
  const Platform& platform = platform_.emplace(settings(), std::move(arena), count);
  volume_front_.emplace(VolumeFront::Shared{.settings = settings(),
                                            .access = volume_access_,
                                            .gateway = place_.number,
                                            .nvmf = nvmf::ServerGroup(count),
                                            .nvmf_rdma = NvmfRdma::open(settings(), nvmf_port_.address(), platform)});
  const auto join_again = [this] { first().reactor().post_from_any_thread([this] { link_->join_again(); }); };
  for (uint32_t i = 0; i < count; ++i) {
    TRY(auto core, PartBase::Core::create(platform, i));
    const GatewayPart::Context context{
        platform,  *directory_, place_.map, node_, *volume_front_, *this, i == 0 ? nullptr : &first().worker(),
        join_again};
    parts_.push_back(std::make_unique<GatewayPart>(context, std::move(core)));
  }
  for (const auto& part : parts_) {
    for (const auto& other : parts_) {
      if (other != part) part->volumes().front().add_peer(other->worker(), other->volumes().front());
    }
  }
  make_links();
  monitor_.emplace(Monitor::Context{.ready = [this] { return serving_.load() && joined(); },
                                    .metrics = [this] { return metrics(); }});
  http::Options options;
  options.metrics_label = "listener=\"admin\"";
  options.max_connections = 64;
  monitor_front_.emplace(first().reactor(),
                         http::Server::Context{first().reactor(), first().pool(), first().registry(), wall_clock_},
                         options, *monitor_);
  for (uint32_t i = 0; i < count; ++i) {
    const NumaPlacement::Visit near(platform.numa, i);
    parts_[i]->worker().start(fmt::format("cairn-{}", i));
  }
  LOG(info, "{} reactors", count);
  return {};
}

void GatewayProcess::make_links() {
  Reactor& reactor = first().reactor();
  channel_metrics_.emplace(first().registry());
  served_.emplace(reactor);
  converting_.emplace(reactor);
  const auto on_cluster = [this] {
    if (converting_->running() == 0) converting_->spawn(&GatewayProcess::follow_into_cluster, this);
  };
  link_.emplace(block::GatewayLink::Context{.loop = reactor,
                                            .metrics = *channel_metrics_,
                                            .pool = first().pool(),
                                            .connectors = first().transports(),
                                            .node = entry_of(node_),
                                            .keys = first().key_ring(),
                                            .reactors = *this,
                                            .on_cluster = on_cluster});
  cluster_.emplace(
      block::ClusterGateway::Context{.loop = reactor,
                                     .metrics = *channel_metrics_,
                                     .pool = first().pool(),
                                     .connectors = first().transports(),
                                     .keys = first().key_ring(),
                                     .client = first().client(),
                                     .reactors = *this,
                                     .identity = directory_->identity().node_id,
                                     .map = [this]() -> const control::ClusterMap& { return first().client().map(); },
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
  const Time deadline = first().reactor().now() + kAskTime;
  auto place = co_await link_->find_place(directory_->identity().node_id, deadline);
  // The link asks again.
  if (!place || !place->map.is_cluster()) co_return;
  LOG(info, "the node at {} has formed a cluster", node_.to_string());
  co_await link_->close();
  co_await enter_cluster(std::move(place->map));
}

Task<void> GatewayProcess::enter_cluster(control::ClusterMap map) {
  for (const auto& part : parts_)
    co_await part->worker().ask(first().reactor(), &GatewayPart::enter_cluster, part.get(), map);
  in_cluster_ = true;
  co_await cluster_->start(own(), block::ClusterGateway::Hosts::none);
}

Task<void> GatewayProcess::set_map(control::ClusterMap map) {
  if (map.cluster != place_.map.cluster) co_return;
  co_await visit([&map](GatewayPart& part) { part.set_map(map); });
}

Task<Result<void>> GatewayProcess::on_each(ReactorStep step) {
  Result<void> outcome;
  for (const auto& part : parts_) {
    auto done = co_await part->worker().ask(first().reactor(), &ReactorVolumes::run, &part->volumes(), step);
    if (outcome) outcome = std::move(done);
  }
  co_return outcome;
}

Task<Result<void>> GatewayProcess::reserve(Id128 volume, block::ReservationCommand command, Time deadline) {
  if (in_cluster_) return cluster_->reserve(volume, std::move(command), deadline);
  return link_->reserve(volume, std::move(command), deadline);
}

Task<Result<void>> GatewayProcess::join_family(Id128 volume, Id128 relative, Time deadline) {
  if (in_cluster_) return cluster_->join_family(volume, relative, deadline);
  return link_->join_family(volume, relative, deadline);
}

Result<void> GatewayProcess::serve() {
  const auto run_on = [this](GatewayPart& part, auto step) { return wait_for(part.worker().call_plain(step)); };
  for (const auto& part : parts_) run_on(*part, [&] { part->open(); });
  if (auto opened = run_on(first(), [this] { return monitor_front_->open(admin_port_.address()); }); !opened)
    return listen_error(opened.error(), Service::admin, admin_port_.address());
  TRY(wait_for(first().worker().call(&GatewayProcess::join, this)));
  for (const auto& part : parts_) {
    for (const Service service : {Service::nvmf, Service::iscsi}) {
      const Address& at = (service == Service::nvmf ? nvmf_port_ : iscsi_port_).address();
      const Result<void> opened = run_on(*part, [&] { return part->volumes().front().open(service, at); });
      if (!opened) return listen_error(opened.error(), service, at);
    }
  }
  run_on(first(), [this] { first().volumes().front().listen_rdma(nvmf_port_.address()); });
  return {};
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

Task<void> GatewayProcess::visit(std::function<void(GatewayPart&)> step) {
  for (const auto& part : parts_) co_await part->worker().ask_plain(first().reactor(), [&] { step(*part); });
}

Task<Result<void>> GatewayProcess::on_all(Step step) {
  return on_each([step = std::move(step)](block::VolumeHost& host, block::LeasedClient&) { return step(host); });
}

Task<void> GatewayProcess::begin(Id128 client) {
  return visit([client](GatewayPart& part) { part.client().open_again(client); });
}

// Side by side: a channel that nobody answers takes its time to close.
Task<void> GatewayProcess::lose() {
  Scope all(first().reactor());
  const auto ask = [this](GatewayPart* part) {
    return part->worker().ask(first().reactor(), &GatewayPart::lose, part);
  };
  for (const auto& part : parts_) all.spawn(ask, part.get());
  co_await all.join();
}

Task<void> GatewayProcess::bar() {
  return visit([](GatewayPart& part) { part.volumes().host().bar(); });
}

Task<void> GatewayProcess::leave() {
  co_await monitor_front_->close(seconds(1));
  co_await converting_->close();
  co_await link_->close();
  if (in_cluster_) co_await cluster_->close();
}

void GatewayProcess::stop() {
  serving_.store(false);
  if (!line_.ready_file.empty()) remove_file(line_.ready_file);
  if (directory_) remove_file(endpoints_path(directory_->path()));
  const auto all = [this](auto method, auto... arguments) {
    std::vector<std::future<void>> running;
    running.reserve(parts_.size());
    for (const auto& part : parts_) running.push_back(part->worker().call(method, part.get(), arguments...));
    for (auto& one : running) one.get();
  };
  if (link_) {
    first().worker().call_plain([this] { cluster_->hurry(); }).get();
    all(&GatewayPart::stop_serving, settings().stop_timeout);
    first().worker().call(&GatewayProcess::leave, this).get();
    all(&GatewayPart::close);
  }
  for (const auto& part : parts_) part->worker().stop();
  monitor_front_.reset();
  link_.reset();
  cluster_.reset();
  parts_.clear();
}

}  // namespace cairn::node
