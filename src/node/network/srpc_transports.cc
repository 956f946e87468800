#include "node/network/srpc_transports.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/log.h"
#include "node/network/listen_error.h"
#include "srpc/near_connector.h"
#include "srpc/tcp/tcp_connector.h"
#include "srpc/tcp/tls_connector.h"

namespace cairn::node {
namespace {

srpc::Tls tls_of(const NodeSettings& settings) {
  if (settings.srpc_tls == "required") return srpc::Tls::required;
  return settings.srpc_tls == "allowed" ? srpc::Tls::allowed : srpc::Tls::off;
}

}  // namespace

Result<void> check_srpc_settings(const NodeSettings& settings, const Address& at) {
  if (settings.srpc_keys == "required") return {};
  // SRPC gives access to everything.
  if (!at.is_loopback()) {
    return Error(Errc::invalid_argument,
                 fmt::format("srpc can't listen on {} unless all clients must authenticate: set srpc.keys=required, or "
                             "listen.srpc=127.0.0.1",
                             at.to_string()));
  }
  if (tls_of(settings) != srpc::Tls::off) {
    return Error(Errc::invalid_argument, fmt::format("srpc.tls={} derives its pre-shared keys from the cluster keys: "
                                                     "also set srpc.keys=required, or set srpc.tls=off",
                                                     settings.srpc_tls));
  }
  return {};
}

std::string_view network_encryption(const NodeSettings& settings, const control::ClusterMap& map) {
  if (settings.srpc_tls == "required") return "all";
  return settings.srpc_tls == "auto" && map.encrypts_network ? "tcp" : "off";
}

srpc::rdma::Rails open_srpc_rails(const NodeSettings& settings, srpc::rdma::Verbs& verbs, const mem::Arena& arena) {
  if (settings.srpc_rdma != "auto") return {};
  const std::span<std::byte> memory = arena.memory();
  return srpc::rdma::open_rails(verbs, {}, {&memory, 1}, {});
}

SrpcTransports::SrpcTransports(const Context& context)
    : context_(context),
      tls_context_(context.registry),
      tcp_(context.reactor, context.pool),
      shm_(context.reactor, context.registry, context.pool, context.arena),
      relay_({context.reactor, context.registry, context.pool, context.keys}) {
  tcp_.use_tls(tls_context_);
  if (context.rails != nullptr && context.settings.srpc_rdma == "auto") open_rdma();
}

SrpcTransports::~SrpcTransports() = default;

void SrpcTransports::follow(const control::ClusterMap& map) {
  // Also with srpc.tls=off or on a trusted network: others may have no other way, or remember that it was required.
  auto_tls_.accepted = context_.keys != nullptr;
  auto_tls_.required = map.encrypts_network && context_.settings.srpc_tls == "auto";
}

void SrpcTransports::open_rdma() {
  const srpc::rdma::Rails& rails = *context_.rails;
  upgrades_ = std::make_unique<srpc::rdma::Upgrades>(context_.reactor, context_.registry,
                                                     fmt::format("reactor {}", context_.poll_group),
                                                     srpc::rdma::UpgradeOptions{.expected = !rails.devices.empty()});
  tcp_.allow_upgrades(*upgrades_);
  // Said once for the process: its other reactors find the same. A machine without RDMA has nothing to say.
  if (!rails.devices.empty() && context_.poll_group == 0) {
    for (const std::string& problem : rails.problems) LOG(warn, "srpc: skipping an RDMA rail: {}", problem);
    for (const auto& device : rails.devices) LOG(info, "srpc: using RDMA device {}", device->name());
  }
  if (rails.devices.empty()) return upgrades_->close(fmt::format("{}", fmt::join(rails.problems, "; ")));
  std::vector<srpc::rdma::Device*> devices;
  for (const auto& device : rails.devices) devices.push_back(device.get());
  const srpc::rdma::QueueOptions queues{.shared_slots =
                                            static_cast<uint32_t>(context_.settings.srpc_rdma_shared_slots)};
  rdma_ = std::make_unique<srpc::rdma::RdmaPollGroup>(context_.reactor, context_.registry, context_.pool, devices,
                                                      queues, context_.connection_manager);
  upgrades_->open(*rdma_);
}

Task<Result<void>> SrpcTransports::open(srpc::ReactorPlacement& placement, srpc::Server& server, Address at) {
  ASSERT(hub_ != nullptr);
  hub_->open(context_.poll_group, server, context_.pool);
  placement_ = &placement;
  placement.open(context_.poll_group, server, {&tcp_, &shm_});
  server.set_placement(&placement);
  auto listener = srpc::tcp::TcpListener::open(tcp_, server, at, tls_of(context_.settings), &auto_tls_);
  if (!listener) co_return listen_error(listener.error(), Service::srpc, at);
  tcp_listener_ = *std::move(listener);
  // One for the process: the hello moves connections to the other reactors.
  if (context_.poll_group != 0 || context_.settings.srpc_shared_memory == "off") co_return Result<void>();
  auto near = srpc::shm::ShmListener::open(shm_, server, at);
  if (near) {
    shm_listener_ = *std::move(near);
  } else {
    LOG(warn, "srpc: shared memory is unavailable, so local clients use TCP: {}", near.error().to_string());
  }
  co_return Result<void>();
}

Task<void> SrpcTransports::stop_listening() {
  if (shm_listener_) co_await shm_listener_->close();
  if (tcp_listener_) co_await tcp_listener_->close();
  shm_listener_.reset();
  tcp_listener_.reset();
  if (placement_ != nullptr) placement_->close(context_.poll_group);
  if (hub_ != nullptr) hub_->close(context_.poll_group);
}

Task<void> SrpcTransports::close() {
  co_await relay_.close();
  co_await tcp_.close();
  if (rdma_) co_await rdma_->close();
  co_await shm_.close();
}

std::unique_ptr<srpc::Connector> SrpcTransports::make(const control::NodeEntry& node, uint16_t poll_group) {
  if (node.id == context_.node) return hub_->connector({context_.reactor, context_.pool}, poll_group);
  // An address that isn't one makes a connector that always fails, and says so: maps are data from outside.
  const Address to = Address::parse(node.address).value_or(Address());
  std::unique_ptr<srpc::Connector> far;
  // With "allowed" the others may not take TLS yet.
  if (tls_of(context_.settings) == srpc::Tls::required) {
    far = std::make_unique<srpc::tcp::TlsConnector>(tcp_, *context_.keys, to);
  } else if (context_.keys != nullptr) {
    far = std::make_unique<srpc::tcp::AutoTlsConnector>(tcp_, *context_.keys, auto_tls_, to);
  } else {
    far = std::make_unique<srpc::tcp::TcpConnector>(tcp_, to);
  }
  if (context_.settings.srpc_shared_memory == "off") return far;
  return std::make_unique<srpc::NearConnector>(shm_, std::move(far), to);
}

// The like-numbered reactor keeps a direct connection, and relays for all others on a second one.
std::unique_ptr<srpc::Connector> SrpcTransports::make_shared(const control::NodeEntry& node, replica::Traffic traffic,
                                                             srpc::ChannelOptions& options) {
  const uint16_t poll_group = options.poll_group;
  const bool shares = siblings_.size() > 2 && context_.settings.srpc_connections == "shared";
  SrpcTransports* owner = shares ? siblings_[poll_group % siblings_.size()] : this;
  if (owner == this) return make(node, poll_group);
  auto connector =
      owner->relay_.connector(context_.reactor, context_.pool,
                              {.address = node.address,
                               .lane = static_cast<uint8_t>(traffic),
                               .options = options,
                               .make_connector = [owner, node, poll_group] { return owner->make(node, poll_group); }});
  options.keys = nullptr;
  return connector;
}

}  // namespace cairn::node
