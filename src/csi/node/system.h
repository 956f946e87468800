// What the node service asks of its machine, apart from mounts and NVMe.
#pragma once

#include <cerrno>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "reactor/address.h"

namespace cairn::csi {

// Always io_error: in CSI, codes such as NOT_FOUND are statements about the volume.
inline Error os_error(std::string_view what, int number = errno) {
  return {Errc::io_error, error_from_errno(number, what).message()};
}

struct ToolResult {
  int exit_code = 0;
  std::string output{};
  std::string errors{};
};

// Without a shell. Errors: condition_failed, if the program is not installed.
Result<ToolResult> try_tool(const std::vector<std::string>& command);
// Also fails unless it exits with 0. The error has its output, but not its arguments.
Result<void> run_tool(const std::vector<std::string>& command);

// The kernel would wait for minutes for a machine that is down. Errors: unavailable.
Result<void> check_reachable(const Address& server);

// `text` is an address, or a network in which this machine has one. Errors: invalid_argument.
Result<std::string> choose_own_address(std::string_view text);

}  // namespace cairn::csi
