// LocalNode: what the cluster's control work needs of the node it runs in. All on the node's first reactor.
#pragma once

#include "cluster/join/secrets.h"
#include "cluster/report.h"
#include "control/cluster_map.h"
#include "reactor/task.h"

namespace cairn::cluster {

class LocalNode {
 public:
  virtual const control::ClusterMap& map() const = 0;
  // What brings a map of that epoch up to date, as control::MapHistory has it.
  virtual std::string map_update_for(uint64_t epoch) = 0;
  // Stores a newer map durably, and then gives it to all reactors. An older one is ignored.
  virtual Task<Result<void>> adopt(control::ClusterMap map) = 0;
  virtual Task<NodeReport> report() = 0;
  virtual Secrets secrets() const = 0;
  // secrets() must not be called meanwhile.
  virtual bool is_rotating_keys() const { return false; }

 protected:
  ~LocalNode() = default;
};

}  // namespace cairn::cluster
