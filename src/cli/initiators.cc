#include "cli/initiators.h"

#include <fmt/format.h>

#include "cli/commands.h"

namespace cairn::cli {
namespace {

// "10.0.0.7:4420", "[::1]:4420", and the same behind "http://".
HostAndPort host_and_port_of(std::string_view endpoint) {
  if (const size_t scheme = endpoint.find("://"); scheme != std::string_view::npos) endpoint.remove_prefix(scheme + 3);
  const size_t colon = endpoint.ends_with(']') ? std::string_view::npos : endpoint.rfind(':');
  HostAndPort out{std::string(endpoint.substr(0, colon)), ""};
  if (colon != std::string_view::npos) out.port = endpoint.substr(colon + 1);
  if (out.host.starts_with('[') && out.host.ends_with(']')) out.host = out.host.substr(1, out.host.size() - 2);
  return out;
}

bool is_loopback(const std::string& host) { return host.starts_with("127.") || host == "::1" || host == "localhost"; }

bool is_any(const std::string& host) { return host == "0.0.0.0" || host == "::"; }

// As the kernel writes it: 01234567-89ab-...
std::string uuid_of(std::string id) {
  if (id.size() != 32) return id;
  for (const size_t at : {20u, 16u, 12u, 8u}) id.insert(at, 1, '-');
  return id;
}

}  // namespace

std::string HostAndPort::to_string() const {
  return (host.contains(':') ? "[" + host + "]" : host) + (port.empty() ? "" : ":" + port);
}

bool is_on_this_machine(std::string_view endpoint) {
  const std::string host = host_and_port_of(endpoint).host;
  return is_loopback(host) || is_any(host);
}

HostAndPort reachable_address(std::string_view address, std::string_view admin_endpoint) {
  HostAndPort at = host_and_port_of(address);
  if (!is_any(at.host)) return at;
  // An IPv6 wildcard accepts no IPv4 connections, so loopback must be of the same family.
  const char* loopback = at.host == "::" ? "::1" : "127.0.0.1";
  at.host = is_on_this_machine(admin_endpoint) ? loopback : host_and_port_of(admin_endpoint).host;
  return at;
}

std::optional<HostAndPort> find_service(const json& status, std::string_view service, std::string_view admin_endpoint) {
  for (const auto& gateway : list_of(status, "gateways")) {
    if (text_of(gateway, "service") != service) continue;
    return reachable_address(text_of(gateway, "address"), admin_endpoint);
  }
  return std::nullopt;
}

std::string how_to_connect(const json& volume, const json& status, std::string_view admin_endpoint) {
  const auto nvme = find_service(status, "nvmf", admin_endpoint);
  const auto iscsi = find_service(status, "iscsi", admin_endpoint);
  std::string out;
  bool from_afar = false;
  // With one path, a host would lose its disk with that node.
  const auto& pools = list_of(status, "pools");
  const bool multipath = !pools.empty() && number_of(pools.front(), "replicas") > 1;
  for (const auto& target : list_of(volume, "targets")) {
    from_afar |= (nvme && !is_loopback(nvme->host)) || (iscsi && !is_loopback(iscsi->host));
    if (nvme) {
      const std::string command =
          multipath
              ? fmt::format("nvme connect-all -t tcp -a {} -s {} --ctrl-loss-tmo=-1", nvme->host, nvme->port)
              : fmt::format("nvme connect -t tcp -a {} -s {} -n {}", nvme->host, nvme->port, text_of(target, "nqn"));
      out += fmt::format("\nNVMe over TCP, target {}:\n  {}\n  /dev/disk/by-id/nvme-uuid.{}\n", text_of(target, "name"),
                         command, uuid_of(text_of(volume, "id")));
    }
    if (iscsi) {
      const std::string iqn = text_of(target, "iqn");
      const std::string portal = iscsi->to_string();
      out += fmt::format(
          "\niSCSI, target {}:\n  iscsiadm -m discovery -t sendtargets -p {}\n  iscsiadm -m node -T {}{} --login\n"
          "  /dev/disk/by-path/ip-{}:{}-iscsi-{}-lun-{}\n",
          text_of(target, "name"), portal, iqn, multipath ? "" : " -p " + portal, iscsi->host, iscsi->port, iqn,
          number_of(target, "lun"));
      if (multipath) out += "  That is one path of several: use the device that multipath -ll shows.\n";
    }
  }
  if (from_afar) out += "\nRemote hosts need a secret first: cairn target admit TARGET HOST --new-secret\n";
  return out;
}

std::string note_of_loopback(std::string_view service, std::string_view address, std::string_view setting) {
  if (!is_loopback(host_and_port_of(address).host)) return "";
  return fmt::format("{} listens on loopback only; for other machines, start cairnd with --set {}=ADDRESS.\n", service,
                     setting);
}

}  // namespace cairn::cli
