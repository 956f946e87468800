// The number of a node's starts, in the data directory's store. A device whose record has a higher one has been used
// with another data directory since.
#pragma once

#include <cstdint>

#include "control/cluster_map.h"
#include "kv/ordered_store.h"
#include "reactor/task.h"

namespace cairn::node {

// 0 before the first.
Task<Result<uint64_t>> load_incarnation(kv::OrderedStore* control_store);
// Durable when they return.
Task<Result<void>> save_incarnation(kv::OrderedStore* control_store, uint64_t incarnation);
// Takes over what the devices know. `had_map`: the directory is out of date, and not new.
Task<Result<void>> adopt_recovered(kv::OrderedStore* control_store, control::ClusterMap map, Id128 node, bool had_map);

}  // namespace cairn::node
