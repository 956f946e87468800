#include "node/network/listen_error.h"

#include <fmt/format.h>

#include <cerrno>
#include <cstring>

namespace cairn::node {

Error listen_error(const Error& error, Service service, const Address& at) {
  const std::string_view name = service_name(service);
  std::string why;
  switch (error.code()) {
    case Errc::busy:
      why = fmt::format(
          "port {} is in use by another process: stop that process, or choose another port with --set ports.{}=N (or "
          "ports.base=N for all)",
          at.port(), name);
      // Too many open files has the same code.
      if (error.message().ends_with(strerrordesc_np(EMFILE))) why = error.message() + "; raise `ulimit -n`";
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
