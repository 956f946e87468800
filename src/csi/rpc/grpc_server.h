// Serves methods by gRPC on a Unix socket.
#pragma once

#include <functional>
#include <string>

#include "base/status.h"
#include "csi/rpc/method.h"

namespace cairn::csi {

// Serves while `wait` runs, and then until the calls in flight have ended. Each call has a thread. A socket that an
// earlier process has left is replaced.
Result<void> serve_grpc(const std::string& socket_path, const Methods& methods, const std::function<void()>& wait);

}  // namespace cairn::csi
