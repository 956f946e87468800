// VolumeResizer: changes a volume's size, and discards the data between the old size and the new one.
//
// Invariants:
// - A range is discarded before the volume grows into it, so data from an earlier, larger size never reappears.
// - Discards run under the resize lock, so no other resize puts their range into use. Other changes go on meanwhile.
#pragma once

#include <string>
#include <vector>

#include "block/catalog/catalog_change.h"
#include "block/volumes/stored_volume.h"

namespace cairn::block {

class VolumeResizer {
 public:
  using CallContext = client::CallContext;

  // The referenced objects outlive this one.
  VolumeResizer(Loop& loop, client::Client& client, mem::Pool& pool, CatalogChanger& changes, CatalogKeeper& keeper,
                Semaphore& resize_lock)
      : loop_(loop), client_(client), pool_(pool), changes_(changes), keeper_(keeper), resize_lock_(resize_lock) {}

  Task<Result<void>> resize(std::string name, uint64_t bytes, bool may_shrink, CallContext context);

 private:
  Task<Result<void>> clear(VolumeRecord volume, std::vector<LayerRecord> layers, Range range, CallContext context);

  Loop& loop_;
  client::Client& client_;
  mem::Pool& pool_;
  CatalogChanger& changes_;
  CatalogKeeper& keeper_;
  Semaphore& resize_lock_;
};

}  // namespace cairn::block
