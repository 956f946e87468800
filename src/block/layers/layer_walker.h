// LayerWalker: visits the groups of a layer and their chunks for the cleaner, many at a time.
#pragma once

#include <functional>
#include <vector>

#include "block/layers/layer.h"
#include "client/client.h"
#include "client/outages.h"
#include "reactor/loop.h"

namespace cairn::block {

class LayerWalker {
 public:
  using GroupVisitor = std::function<Task<Result<void>>(engine::GroupId)>;
  using ChunkVisitor = std::function<Task<Result<void>>(engine::ChunkId)>;

  LayerWalker(Loop& loop, client::Client& client, client::Outages& outages)
      : loop_(loop), client_(client), outages_(outages) {}

  // Includes the groups that splits add meanwhile. An error in one group doesn't keep the others from being visited.
  Task<Result<void>> for_each_group(LayerId layer, GroupVisitor visit, CancelToken token);
  // The group's chunks in the family's layers from `first` to `last`, ascending.
  Task<Result<std::vector<engine::ChunkId>>> list(engine::GroupId group, LayerId first, LayerId last,
                                                  CancelToken token);
  // Stops after a batch with an error.
  Task<Result<void>> for_each_chunk(std::vector<engine::ChunkId> chunks, ChunkVisitor visit);

 private:
  Task<Result<void>> visit_group(engine::GroupId group, const GroupVisitor* visit, CancelToken token);

  Loop& loop_;
  client::Client& client_;
  client::Outages& outages_;
};

}  // namespace cairn::block
