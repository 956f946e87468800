#include "node/network/ports.h"

#include <fmt/format.h>
#include <sys/socket.h>

#include <array>

#include "base/fd.h"
#include "node/network/listen_error.h"
#include "node/process/patience.h"
#include "reactor/host_name.h"

namespace cairn::node {
namespace {

struct Row {
  std::string_view name;
  uint16_t well_known;
  std::optional<uint64_t> NodeSettings::* port;
  std::string NodeSettings::* address;
};

constexpr std::array<Row, kServices> kRows = {{
    {"s3", 9000, &NodeSettings::ports_s3, &NodeSettings::listen_s3},
    {"admin", 7070, &NodeSettings::ports_admin, &NodeSettings::listen_admin},
    {"srpc", 7400, &NodeSettings::ports_srpc, &NodeSettings::listen_srpc},
    {"nvmf", 4420, &NodeSettings::ports_nvmf, &NodeSettings::listen_nvmf},
    {"iscsi", 3260, &NodeSettings::ports_iscsi, &NodeSettings::listen_iscsi},
    {"nfs", 2049, &NodeSettings::ports_nfs, &NodeSettings::listen_nfs},
    {"smb", 445, &NodeSettings::ports_smb, &NodeSettings::listen_smb},
    {"etcd", 7401, &NodeSettings::ports_etcd, &NodeSettings::cluster_address},
    {"etcd_peer", 7402, &NodeSettings::ports_etcd_peer, &NodeSettings::cluster_address},
    {"ctdb", 4379, &NodeSettings::ports_ctdb, &NodeSettings::cluster_address},
}};

}  // namespace

std::string_view service_name(Service service) { return kRows[static_cast<size_t>(service)].name; }

Result<Address> listen_at(const NodeSettings& settings, Service service) {
  const auto index = static_cast<size_t>(service);
  const Row& row = kRows[index];
  const bool by_default = (settings.*row.address).empty();
  const std::string& address = by_default ? settings.listen_default : settings.*row.address;
  const auto parsed = resolve_host(address, 0);
  if (!parsed) {
    return Error(Errc::invalid_argument,
                 fmt::format("listen.{}: {}; use for example 127.0.0.1, 0.0.0.0 or ::, without a port",
                             by_default ? "default" : row.name, parsed.error().message()));
  }
  Address at = *parsed;
  if ((settings.*row.port).has_value()) {
    at.set_port(static_cast<uint16_t>(*(settings.*row.port)));
  } else if (settings.ports_base) {
    if (*settings.ports_base + index > UINT16_MAX) {
      return Error(Errc::invalid_argument, fmt::format("ports.base leaves no port for {}: set a lower one", row.name));
    }
    at.set_port(*settings.ports_base == 0 ? uint16_t{0} : static_cast<uint16_t>(*settings.ports_base + index));
  } else {
    at.set_port(row.well_known);
  }
  return at;
}

Result<HeldPort> take_port(const NodeSettings& settings, Service service) {
  TRY(const Address at, listen_at(settings, service));
  auto held = while_busy(seconds(2), [&] { return HeldPort::take(at); });
  if (!held) return listen_error(held.error(), service, at);
  return held;
}

Result<Address> public_address(const NodeSettings& settings, const Address& port) {
  if (settings.volumes_public_address.empty()) return Address();
  auto at = resolve_host(settings.volumes_public_address, port.port());
  if (at) return at;
  return Error(
      Errc::invalid_argument,
      fmt::format("volumes.public_address: {}; use for example 192.0.2.1, without a port", at.error().message()));
}

Result<void> check_cluster_address(const NodeSettings& settings) {
  const auto address = resolve_host(settings.cluster_address, 0);
  if (!address && is_host_name(settings.cluster_address))
    return Error(Errc::invalid_argument, "cluster.address: " + address.error().message());
  if (settings.cluster_address.empty() || (address && !stands_for_all(*address))) return {};
  return Error(
      Errc::invalid_argument,
      fmt::format(
          "cluster.address: '{}' is not a single IP address or a host name; use the address at which other nodes "
          "reach this machine, such as 192.0.2.1, without a port",
          settings.cluster_address));
}

bool stands_for_all(const Address& address) {
  const std::string text = address.to_string();
  return text.starts_with("0.0.0.0:") || text.starts_with("[::]:");
}

Address address_towards(const Address& peer) {
  // Nothing is sent: the kernel only looks for the way.
  const Fd socket(::socket(peer.family(), SOCK_DGRAM | SOCK_CLOEXEC, 0));
  sockaddr_storage own{};
  socklen_t size = sizeof own;
  if (!socket || ::connect(socket.get(), peer.raw(), peer.raw_size()) != 0 ||
      ::getsockname(socket.get(), reinterpret_cast<sockaddr*>(&own), &size) != 0) {
    return {};
  }
  Address at = Address::from(reinterpret_cast<const sockaddr*>(&own), size);
  at.set_port(0);
  return at;
}

}  // namespace cairn::node
