// RequestForwarder: sends a request to the node that must serve it: the one that its path names, the one that has its
// device, or the volume manager.
//
// Invariant: a forwarded request is never forwarded again, so nodes with different maps can't form a loop.
#pragma once

#include <optional>
#include <string>

#include "admin/auth/authenticator.h"
#include "admin/message.h"
#include "admin/node_forwarder.h"
#include "admin/routing/route.h"
#include "admin/volume_forwarder.h"
#include "reactor/task.h"

namespace cairn::admin {

// Turns /v1/nodes/NODE/PATH into /v1/PATH and returns NODE, for the paths that are about one node.
std::optional<std::string> take_node_from_path(std::string& path);

class RequestForwarder {
 public:
  // `nodes` and `volumes` may be null on a single node.
  RequestForwarder(const Authenticator& authenticator, NodeForwarder* nodes, VolumeForwarder* volumes)
      : authenticator_(authenticator), nodes_(nodes), volumes_(volumes) {}

  // Applies take_node_from_path() if the request can be forwarded.
  std::optional<std::string> take_node(Request& request) const;
  // Returns nothing if this node is to serve the request. `named` is the result of take_node().
  Task<std::optional<Response>> forward(const Route* route, const Request* request, std::optional<std::string> named);

 private:
  Task<Response> forward_to_volume_manager(const Request* request);
  std::string pack(const Request& request) const;

  const Authenticator& authenticator_;
  NodeForwarder* nodes_;
  VolumeForwarder* volumes_;
};

}  // namespace cairn::admin
