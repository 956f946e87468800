// VolumeForwarder: in a cluster, the routes of volumes, snapshots, targets and gateways are answered by the node that
// manages volumes. This is the way to it.
#pragma once

#include <string>

#include "base/id.h"
#include "base/status.h"
#include "reactor/task.h"

namespace cairn::admin {

class VolumeForwarder {
 public:
  // False: a single node, which answers by itself.
  virtual bool forwards() const = 0;
  // What Api::answer_forwarded() makes of these bytes on the manager's node. A `read_only` request may be sent twice.
  virtual Task<Result<std::string>> forward(std::string request, bool read_only) = 0;
  // Empty: the gateway with this id isn't a node of the cluster.
  virtual std::string node_name(Id128 gateway) const = 0;
  virtual Id128 own_node() const = 0;

 protected:
  ~VolumeForwarder() = default;
};

}  // namespace cairn::admin
