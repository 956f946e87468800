// VolumeRights: a key may write the top layer of its volumes, and read the layers below. Clones share a family, so
// that alone would not do.
//
// Invariant: a refusal rests on a read of the catalog that began after the request had arrived.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "block/catalog.h"
#include "client_keys/chunk_access.h"
#include "client_keys/key_store.h"
#include "reactor/sync.h"

namespace cairn::client_keys {

class VolumeRights {
 public:
  // The number of a volume's top layer as the manager has told this reactor, which it does before a snapshot completes.
  // It may be stale or zero, so it grants nothing: its change only ends the cached right to write.
  using AnnouncedLayer = std::function<uint32_t(Id128 volume)>;

  VolumeRights(Loop& loop, client::Client& client, AnnouncedLayer announced_layer)
      : loop_(loop), client_(client), announced_layer_(std::move(announced_layer)) {}

  Task<Result<bool>> allows(const KeyRecord& key, Id128 chunk, ChunkAccess access, client::CallContext context);
  // The current records of the key's volumes that still exist, by name.
  Task<Result<std::vector<block::VolumeRecord>>> records(const KeyRecord& key, client::CallContext context);
  void expire();

 private:
  struct Volume {
    explicit Volume(Loop& loop) : loading(loop, 1) {}

    block::VolumeRecord record;
    Time writable_until;
    uint32_t announced_layer = 0;  // before `record` was read
    std::set<block::LayerId> readable;
    Time used_at;
    Semaphore loading;
  };

  const std::shared_ptr<Volume>& entry_of(const Resource& volume);
  bool is_known_to_allow(const Volume& volume, Id128 chunk, ChunkAccess access) const;
  Task<Result<bool>> ask_catalog(std::shared_ptr<Volume> volume, Id128 chunk, ChunkAccess access,
                                 client::CallContext context);
  // False: the volume is gone.
  Task<Result<bool>> load_record(Volume& volume, CancelToken cancel);

  Loop& loop_;
  client::Client& client_;
  const AnnouncedLayer announced_layer_;
  std::map<Id128, std::shared_ptr<Volume>> volumes_;
};

}  // namespace cairn::client_keys
