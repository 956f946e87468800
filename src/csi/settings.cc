#include "csi/settings.h"

#include <fmt/core.h>

#include <algorithm>

#include "csi/controller/controller_options.h"
#include "csi/node/system.h"

namespace cairn::csi {

Result<void> check_driver_name(std::string_view name) {
  const auto is_alphanumeric = [](char c) { return (c >= 'a' && c <= 'z') || (c >= '0' && c <= '9'); };
  const auto fits = [&](char c) { return is_alphanumeric(c) || c == '-' || c == '.'; };
  if (!name.empty() && name.size() <= 63 && is_alphanumeric(name.front()) && is_alphanumeric(name.back()) &&
      std::ranges::all_of(name, fits)) {
    return {};
  }
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a driver name: use a domain name of up to 63 lower-case characters", name));
}

Result<std::string> parse_admin_endpoint(std::string_view text, bool has_ca_file) {
  const size_t separator = text.find("://");
  const bool has_scheme = separator != std::string_view::npos;
  const std::string_view scheme = has_scheme ? text.substr(0, separator) : has_ca_file ? "https" : "http";
  std::string_view host = has_scheme ? text.substr(separator + 3) : text;
  if (host.ends_with('/')) host.remove_suffix(1);
  if ((scheme != "http" && scheme != "https") || host.empty() ||
      host.find_first_of("/?#@ ") != std::string_view::npos) {
    return Error(Errc::invalid_argument,
                 fmt::format("'{}' is not an endpoint: use for example https://cairn1.example.org:7070", text));
  }
  if (has_ca_file && scheme == "http")
    return Error(Errc::invalid_argument, fmt::format("--ca-file needs https:// in the endpoint '{}'", text));
  const bool has_port = host.contains(':') && !host.ends_with(']');
  return fmt::format("{}://{}{}", scheme, host, has_port ? "" : ":7070");
}

Result<Address> parse_nfs_server(std::string_view text) {
  if (Result<Address> plain = Address::parse(text, kNfsPort)) return plain;
  if (Result<Address> with_port = Address::parse(text)) return with_port;
  return Error(
      Errc::invalid_argument,
      fmt::format("'{}' is not an NFS server: use an IP address, such as 192.0.2.100 or 192.0.2.1:2049", text));
}

Result<NodeHandle> make_node_handle(std::string_view name, std::string_view address) {
  constexpr size_t kMaxNodeIdBytes = 256;
  TRY(const std::string own, choose_own_address(address));
  const std::string id = fmt::format("{}@{}", name, own);
  Result<NodeHandle> node = NodeHandle::parse(id);
  if (node && id.size() <= kMaxNodeIdBytes) return node;
  return Error(Errc::invalid_argument,
               fmt::format("'{}' is not a node name: use up to {} letters, digits, '-', '.' and '_'", name,
                           kMaxNodeIdBytes - own.size() - 1));
}

}  // namespace cairn::csi
