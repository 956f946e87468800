// How hosts reach a volume: what to type there, from what the node says of itself.
#pragma once

#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <string_view>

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

// A line that names `setting` if the service listens at a loopback address, and otherwise "".
std::string note_of_loopback(std::string_view service, std::string_view address, std::string_view setting);

}  // namespace cairn::cli
