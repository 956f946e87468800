// LayerCleaner: removes layers that neither a volume nor a snapshot refers to, in the background.
//
//   a ◄── b ◄── c     b is not wanted any more: what c sees in b becomes c's (chunks are cloned, no data moves),
//   a ◄───────  c     then c stands on a, and b's chunks are deleted
//
// A crash in between repeats a step, which changes nothing then. An unavailable group holds up only the layers of
// its pool, and of a removed volume only the chunks that it has itself.
#pragma once

#include <optional>
#include <vector>

#include "block/catalog_change.h"
#include "block/layer.h"
#include "client/client.h"
#include "client/outages.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::block {

class LayerCleaner {
 public:
  // All outlive the cleaner. What is spawned in `scope` ends before it.
  LayerCleaner(Loop& loop, client::Client& client, CatalogChanger& changer)
      : loop_(loop), client_(client), changer_(changer), outages_(loop, client), work_(loop) {}

  // Runs until the token is cancelled.
  Task<void> run(CancelToken token);
  // There may be something to do.
  void look() { work_.set(); }
  size_t waiting() const { return changer_.catalog().unwanted_layers().size(); }

 private:
  // Tries each layer once. Returns the first error.
  Task<Result<void>> clean_all(CancelToken token);
  // Whether a volume or a snapshot sees its chunks.
  bool is_visible(LayerId layer) const;
  Task<Result<void>> clean(LayerId layer, CancelToken token);
  Task<Result<void>> hand_down(LayerId layer, std::vector<LayerId> children, CancelToken token);
  // To those of them that don't have one of this number.
  Task<Result<void>> give(engine::ChunkId chunk, const std::vector<LayerId>* to, CancelToken token);
  Task<Result<void>> erase(LayerId layer, CancelToken token);
  // Of the family's layers from `first` to `last`. It goes on in the other groups after an error.
  template <typename F>
  Task<Result<void>> for_each_chunk(LayerId first, LayerId last, CancelToken token, F what);
  template <typename F>
  Task<Result<void>> for_each_chunk_in(engine::GroupId group, LayerId first, LayerId last, CancelToken token, F what);

  client::CallContext call(CancelToken token) const;

  Loop& loop_;
  client::Client& client_;
  CatalogChanger& changer_;
  client::Outages outages_;
  Event work_;
};

}  // namespace cairn::block
