// LayerCleaner: removes layers that neither a volume nor a snapshot refers to, in the background.
//
//   a ◄── b ◄── c     b is not wanted any more: what c sees in b becomes c's (chunks are cloned, no data moves),
//   a ◄───────  c     then c stands on a, and b's chunks are deleted
//
// If c is a snapshot and much smaller than b, then b is retained instead, and loses only the chunks that c hides.
//
// A crash in between repeats a step, which changes nothing then. An unavailable group holds up only its own chunks.
//
// A group can be recovered from any one replica. While one of the pool lags, b is therefore emptied and stays below c:
// that replica has the chunks only in b. catalog_backup.h covers a replica of the system group that lags.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "block/catalog/catalog_change.h"
#include "block/layers/layer.h"
#include "block/layers/layer_survey.h"
#include "block/layers/layer_walker.h"
#include "client/client.h"
#include "client/outages.h"
#include "reactor/loop.h"
#include "reactor/scope.h"
#include "reactor/sync.h"

namespace cairn::block {

class LayerCleaner {
 public:
  // All outlive the cleaner. What is spawned in `scope` ends before it.
  LayerCleaner(Loop& loop, client::Client& client, CatalogChanger& changer, CatalogBackup& backup)
      : loop_(loop),
        client_(client),
        changer_(changer),
        backup_(backup),
        outages_(loop, client),
        walker_(loop, client, outages_),
        backup_lock_(loop, 1),
        work_(loop) {}

  // Runs until the token is cancelled.
  Task<void> run(CancelToken token);
  // There may be something to do.
  void look() { work_.set(); }
  size_t waiting() const { return pending_layers().size(); }

 private:
  using Groups = std::set<engine::GroupId>;
  using ChunkFilter = std::function<bool(engine::GroupId, engine::ChunkId)>;
  struct Deletion {
    LayerId first;
    LayerId last;
    ChunkFilter filter;
    uint64_t loss = 0;
    bool needs_backup = false;
    CatalogBackup::Family backup{};  // of version 0 until a group needs it
    Result<void> backup_status{};
  };

  // The unwanted layers, except for those that are retained and have nothing to give up.
  std::vector<LayerId> pending_layers() const;
  // Tries each layer once. Returns the first error.
  Task<void> clean_until_failure(CancelToken token);
  Task<Result<void>> clean_all(CancelToken token);
  // Whether a volume or a snapshot sees its chunks.
  bool is_visible(LayerId layer) const;
  Task<Result<void>> clean(LayerId layer, CancelToken token);
  // Whether all replicas of the layer's pool have what their groups have acknowledged.
  Task<bool> has_all_copies(LayerId layer, CancelToken token);
  // Deletes its hidden chunks. False: it should be merged instead.
  Task<Result<bool>> try_to_retain(LayerId layer, CancelToken token);
  // Those who read through the layer must have ended before its chunks go.
  Task<Result<void>> pause_readers(LayerId layer, uint64_t loss, bool unlinks, CancelToken token);
  // Clones its chunks into its children. True: no layer stands on it any more.
  Task<Result<bool>> hand_down(LayerId layer, CancelToken token);
  // Adds the group to `cloned` if it has chunks of the layer, and the children have received them all.
  Task<Result<void>> clone_group(engine::GroupId group, LayerId layer, const std::vector<LayerId>* to, Groups* cloned,
                                 CancelToken token);
  // To those of them that don't have one of this number.
  Task<Result<void>> give(engine::ChunkId chunk, const std::vector<LayerId>* to, CancelToken token);
  Task<Result<void>> erase(LayerId layer, CancelToken token);
  // Without a filter, all of them. `loss`: the pool's last one when the work began.
  Task<Result<void>> delete_chunks(LayerId layer, ChunkFilter filter, uint64_t loss, CancelToken token);
  Task<Result<void>> delete_in_group(engine::GroupId group, Deletion* deletion, CancelToken token);
  Task<Result<void>> take_backup_once(Deletion* deletion, CancelToken token);
  Task<Result<void>> delete_chunk(engine::ChunkId chunk, uint64_t loss, CancelToken token);

  client::CallContext call(CancelToken token) const;

  Loop& loop_;
  client::Client& client_;
  CatalogChanger& changer_;
  CatalogBackup& backup_;
  std::map<LayerId, Time> kept_;  // emptied as far as possible, and when to try again if the pool still lags
  std::map<LayerId, LayerSurvey::Subtree> retained_;  // as they were surveyed
  client::Outages outages_;
  LayerWalker walker_;
  Semaphore backup_lock_;
  Event work_;
  bool yields_ = true;  // to clients
};

}  // namespace cairn::block
