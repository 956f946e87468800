#include "csi/node/system.h"

#include <fmt/core.h>
#include <ifaddrs.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <memory>
#include <utility>

#include "base/fd.h"
#include "cli/program.h"
#include "csi/common/addresses.h"
#include "reactor/network.h"

namespace cairn::csi {

Result<ToolResult> try_tool(const std::vector<std::string>& command) {
  ToolResult result;
  auto end = cli::run_program(command, [&result](std::string_view piece) { result.output += piece; });
  if (!end) return Error(Errc::condition_failed, end.error().message);
  result.exit_code = end->exit_code;
  result.errors = std::move(end->errors);
  return result;
}

Result<void> run_tool(const std::vector<std::string>& command) {
  TRY(const ToolResult result, try_tool(command));
  if (result.exit_code == 0) return {};
  std::string said = result.errors.empty() ? result.output : result.errors;
  said = said.substr(0, said.find("\nUsage:"));
  said.erase(said.find_last_not_of(" \n") + 1);
  for (char& c : said) c = c == '\n' ? ' ' : c;
  return Error(Errc::io_error, fmt::format("{} exited with {}: {}", command.front(), result.exit_code, said));
}

Result<void> check_reachable(const Address& server) {
  const Fd socket(::socket(server.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  const timeval timeout{.tv_sec = 3, .tv_usec = 0};
  if (socket && ::setsockopt(socket.get(), SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout) == 0 &&
      ::connect(socket.get(), server.raw(), server.raw_size()) == 0) {
    return {};
  }
  const int number = errno == EINPROGRESS ? ETIMEDOUT : errno;
  return Error(Errc::unavailable, os_error("connect to " + server.to_string(), number).message());
}

Result<std::string> choose_own_address(std::string_view text) {
  if (!text.contains('/')) {
    TRY(const Address address, Address::parse(text, 0));
    return host_of(address);
  }
  TRY(const Network network, Network::parse(text));
  ifaddrs* first = nullptr;
  if (::getifaddrs(&first) != 0) return os_error("getifaddrs");
  const std::unique_ptr<ifaddrs, decltype(&::freeifaddrs)> owner(first, &::freeifaddrs);
  for (const ifaddrs* one = first; one != nullptr; one = one->ifa_next) {
    const int family = one->ifa_addr == nullptr ? AF_UNSPEC : one->ifa_addr->sa_family;
    if (family != AF_INET && family != AF_INET6) continue;
    const Address address =
        Address::from(one->ifa_addr, family == AF_INET ? sizeof(sockaddr_in) : sizeof(sockaddr_in6));
    if (network.contains(address)) return host_of(address);
  }
  return Error(Errc::invalid_argument, fmt::format("this machine has no address in {}", text));
}

}  // namespace cairn::csi
