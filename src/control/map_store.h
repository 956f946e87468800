// MapStore: a node's own durable cluster map. On a single node it is the original; in a cluster, a copy of the one in
// etcd (cluster/etcd/control_plane.h).
#pragma once

#include <optional>
#include <string>

#include "control/cluster_map.h"
#include "kv/ordered_store.h"
#include "reactor/loop.h"
#include "reactor/sync.h"
#include "reactor/task.h"

namespace cairn::control {

class MapStore {
 public:
  virtual ~MapStore() = default;

  // None: no cluster has been formed yet. Errors: corrupt, unsupported, the store's.
  virtual Task<Result<std::optional<ClusterMap>>> load() = 0;
  // Durable when it returns ok. `map` is checked, and its epoch follows the stored one's (1 when there is none);
  // the copy of a cluster's map may skip epochs, or be stored again.
  // Errors: condition_failed when it doesn't (somebody else was faster: load again), invalid_argument, the store's.
  virtual Task<Result<void>> replace(ClusterMap map) = 0;
};

// Keeps the map under one key of an ordered store on this node. The only user of that key.
class EmbeddedMapStore final : public MapStore {
 public:
  static constexpr std::string_view kDefaultKey = "control/map";

  // Loop and store outlive it.
  EmbeddedMapStore(Loop& loop, kv::OrderedStore& store, std::string key = std::string(kDefaultKey));

  Task<Result<std::optional<ClusterMap>>> load() override;
  Task<Result<void>> replace(ClusterMap map) override;

 private:
  kv::OrderedStore& store_;
  std::string key_;
  Semaphore replacing_;  // one at a time
};

}  // namespace cairn::control
