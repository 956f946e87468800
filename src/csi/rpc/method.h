// A unary call on serialized messages, so that only the server depends on gRPC.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "base/status.h"

namespace cairn::csi {

// May block, and runs concurrently with other calls. rpc/grpc_server.cc maps the errors to CSI's status codes.
using Method = std::function<Result<std::string>(const std::string& request)>;
// By path, such as "/csi.v1.Node/NodeGetInfo".
using Methods = std::map<std::string, Method>;

}  // namespace cairn::csi
