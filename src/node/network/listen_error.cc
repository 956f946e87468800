#include "node/network/listen_error.h"

#include <fmt/format.h>
#include <sys/socket.h>

#include <cerrno>

#include "base/fd.h"

namespace cairn::node {
namespace {

// Errc::busy also stands for a lack of descriptors or memory, so the kernel is asked again.
bool is_port_taken(const Address& at) {
  const Fd probe(::socket(at.family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
  if (!probe) return false;
  const int yes = 1;
  ::setsockopt(probe.get(), SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  return ::bind(probe.get(), at.raw(), at.raw_size()) != 0 && errno == EADDRINUSE;
}

}  // namespace

Error listen_error(const Error& error, Service service, const Address& at) {
  const std::string_view name = service_name(service);
  std::string why;
  switch (error.code()) {
    case Errc::busy:
      why = fmt::format(
          "port {} is in use by another process: stop that process, or choose another port with --set ports.{}=N (or "
          "ports.base=N for all)",
          at.port(), name);
      if (!is_port_taken(at)) why = error.message() + "; if too many files are open, raise `ulimit -n`";
      break;
    case Errc::permission_denied:
      why = fmt::format("ports below 1024 require root: choose another with --set ports.{}=N", name);
      break;
    default:
      why = fmt::format("{} (is it an address of this machine? --set listen.{}=ADDRESS)", error.message(), name);
  }
  return Error(error.code(), fmt::format("{} can't listen on {}: {}", name, at.to_string(), why));
}

}  // namespace cairn::node
