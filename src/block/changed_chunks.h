// ChangedChunks: the chunks in which a clone that nobody writes may differ from an older snapshot, or from zeroes.
//
// Snapshots may be removed meanwhile. The cleaner clones a chunk into the child layers before it deletes it, and a
// listing visits parents first, so it misses no chunk while the clone exists. Lost chunks look like holes: the caller
// checks PoolLosses first, and afterwards that last_data_loss() is unchanged.
#pragma once

#include <cstdint>
#include <vector>

#include "block/catalog.h"
#include "client/client.h"

namespace cairn::block {

// The epoch of the last event that may have changed the content of the pool's snapshots. 0: none.
uint64_t last_data_loss(const client::Client& client, control::PoolId pool);

class ChangedChunks {
 public:
  // `base`: null, or a snapshot of the clone's source.
  ChangedChunks(const Catalog& catalog, const VolumeRecord& clone, const SnapshotRecord* base);

  // False: there is no base, or a rollback or a shrink came after it. Then all mapped chunks are listed.
  bool is_incremental() const { return is_incremental_; }
  // Those from `first` to `last`, ascending.
  Task<Result<std::vector<uint32_t>>> list(client::Client& client, uint32_t first, uint32_t last,
                                           client::CallContext context) const;

 private:
  std::vector<LayerRecord> layers_;
  bool is_incremental_ = false;
};

}  // namespace cairn::block
