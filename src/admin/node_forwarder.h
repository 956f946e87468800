// NodeForwarder: the way to the admin API of the other nodes, for the routes that act on one node's devices.
#pragma once

#include <string>

#include "base/id.h"
#include "base/status.h"
#include "base/time.h"
#include "control/cluster_map.h"
#include "reactor/task.h"

namespace cairn::admin {

class NodeForwarder {
 public:
  // Formatting a large device takes minutes. A node that dies meanwhile is noticed by its silence.
  static constexpr Duration kMaxTimeout = seconds(1800);

  virtual const control::ClusterMap& map() const = 0;
  virtual Id128 own_node() const = 0;
  // What Api::answer_forwarded() makes of these bytes on that node.
  virtual Task<Result<std::string>> forward(control::NodeEntry node, std::string request, Duration timeout) = 0;

 protected:
  ~NodeForwarder() = default;
};

}  // namespace cairn::admin
