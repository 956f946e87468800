// The groups in which a layer's chunks are to be looked for.
#pragma once

#include "block/layers/layer.h"
#include "client/client.h"
#include "control/cluster_map.h"

namespace cairn::block {

inline bool may_hold(const client::Client& client, engine::GroupId group, LayerId layer) {
  if (client.map().find_group(group)->pool != layer.pool()) return false;
  const auto window = layer.window();
  return !window || client.map().range_of(group).overlaps(engine::range_of_window(*window));
}

// Before a search: a map that is older than the layer's pool has none of its groups, and the layer would seem empty.
// Errors: unavailable.
Task<Result<void>> require_pool(client::Client& client, LayerId layer, client::CallContext context);

}  // namespace cairn::block
