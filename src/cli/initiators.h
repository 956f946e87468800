// How hosts reach a volume: what to type there, from what the node says of itself.
#pragma once

#include <expected>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

#include "cli/outcome.h"

namespace cairn::cli {

struct HostAndPort {
  std::string host;  // an IPv6 address without its brackets
  std::string port;

  std::string to_string() const;  // with them
};

// Where clients on this machine reach a node's listening address. A wildcard becomes the host of `admin_endpoint`.
HostAndPort reachable_address(std::string_view address, std::string_view admin_endpoint);

// Where the node serves `service` ("nvmf", "iscsi"), from the answer of /v1/status. An address that stands for all of
// the node's is replaced by the one under which its admin API answers. None: it doesn't.
std::optional<HostAndPort> find_service(const nlohmann::json& status, std::string_view service,
                                        std::string_view admin_endpoint);

// Whether an endpoint is a loopback address.
bool is_on_this_machine(std::string_view endpoint);

// The commands for each way the node serves the volume, and the device that appears; "" when there is none.
std::string how_to_connect(const nlohmann::json& volume, const nlohmann::json& status, std::string_view admin_endpoint);

// The volume for programs that speak iSCSI themselves: through a target without a list of hosts, since they have
// neither a name nor a secret in one. `targets` is the answer of /v1/targets.
std::expected<std::string, Failure> find_iscsi_url(const std::string& volume, const nlohmann::json& targets,
                                                   const HostAndPort& iscsi);

}  // namespace cairn::cli
