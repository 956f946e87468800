#include "node/volumes/volume_front.h"

#include "base/assert.h"

namespace cairn::node {
namespace {

nvmf::Options nvmf_options(const VolumeFront::Shared& shared, mem::ZeroCopy& zero_copy) {
  nvmf::Options options{.open_networks = shared.access.open_networks,
                        .tls_required = shared.settings.volumes_nvme_tls == "required",
                        .gateway = shared.gateway};
  options.zero_copy = &zero_copy;
  if (shared.access.public_nvmf.valid()) options.advertised.push_back(shared.access.public_nvmf);
  return options;
}

iscsi::Options iscsi_options(const VolumeFront::Shared& shared, mem::ZeroCopy& zero_copy) {
  iscsi::Options options{.portal_group = shared.gateway, .open_networks = shared.access.open_networks};
  options.zero_copy = &zero_copy;
  if (shared.access.public_iscsi.valid()) options.address = shared.access.public_iscsi.to_string();
  return options;
}

}  // namespace

Result<VolumeAccess> VolumeAccess::of(const NodeSettings& settings, const Address& nvmf, const Address& iscsi) {
  VolumeAccess access;
  for (const std::string& text : settings.volumes_open_networks) {
    auto network = Network::parse(text);
    if (!network) return std::move(network).error().with_context("volumes.open_networks");
    access.open_networks.push_back(*network);
  }
  TRY(access.public_nvmf, public_address(settings, nvmf));
  TRY(access.public_iscsi, public_address(settings, iscsi));
  return access;
}

block::Gateway VolumeAccess::gateway(uint16_t number, const Address& nvmf, const Address& iscsi,
                                     const Address& own) const {
  const auto reached = [&own](const Address& public_address, const Address& port) {
    if (public_address.valid()) return public_address.to_string();
    if (!stands_for_all(port)) return port.to_string();
    // A listener for all addresses has those of its own family only.
    if (!own.valid() || own.is_ipv4() != port.is_ipv4()) return std::string();
    Address at = own;
    at.set_port(port.port());
    return at.to_string();
  };
  return {.number = number, .nvmf = reached(public_nvmf, nvmf), .iscsi = reached(public_iscsi, iscsi)};
}

VolumeFront::VolumeFront(Shared& shared, PartBase& part, block::Exports& exports)
    : dh_helper_(*shared.dh_thread, part.reactor()),
      nvmf_(part.reactor(), nvmf::Server::Context{part.reactor(), part.pool(), part.registry(), exports, &dh_helper_},
            nvmf_options(shared, part.zero_copy()), shared.nvmf, part.index()),
      iscsi_peers_(part.reactor()),
      iscsi_(part.reactor(), iscsi::Server::Context{part.reactor(), part.pool(), part.registry(), exports, part.rng()},
             iscsi_options(shared, part.zero_copy())) {
  if (shared.nvmf_rdma != nullptr)
    nvmf_rdma_.emplace(*shared.nvmf_rdma, part.reactor(), part.pool(), part.registry(), nvmf_.server(), shared.nvmf);
  iscsi_.server().set_peers(&iscsi_peers_);
}

Result<void> VolumeFront::open(Service service, const Address& at) {
  if (held_) {
    held_ports_.emplace_back(service, at);
    return {};
  }
  if (service == Service::iscsi) return iscsi_.open(at);
  ASSERT(service == Service::nvmf);
  TRY(nvmf_.open(at));
  if (nvmf_rdma_) nvmf_rdma_->open();
  return {};
}

void VolumeFront::listen_rdma(const Address& at) {
  if (held_) held_rdma_ = at;
  if (nvmf_rdma_ && !held_) nvmf_rdma_->listen(at);
}

Result<void> VolumeFront::release(uint16_t gateway) {
  held_ = false;
  nvmf_.server().set_gateway(gateway);
  iscsi_.server().set_portal_group(gateway);
  for (const auto& [service, at] : std::exchange(held_ports_, {})) TRY(open(service, at));
  if (const auto at = std::exchange(held_rdma_, {})) listen_rdma(*at);
  return {};
}

Task<void> VolumeFront::close(Duration grace) {
  held_ports_.clear();
  held_rdma_.reset();
  if (nvmf_rdma_) nvmf_rdma_->close_listener();
  co_await nvmf_.close(grace);
  if (nvmf_rdma_) nvmf_rdma_->close();
  co_await iscsi_.close(grace);
}

}  // namespace cairn::node
