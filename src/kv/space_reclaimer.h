// SpaceReclaimer gives a device the space of deleted keys back. RocksDB compacts only when new writes push it to, and a
// store that is idle or full gets none.
#pragma once

#include <rocksdb/db.h>

#include <cstdint>

#include "kv/device_files.h"

namespace cairn::kv {

class SpaceReclaimer {
 public:
  // About once a second, from one thread. Blocks.
  void maintain(rocksdb::DB& db, DeviceFiles& files);

 private:
  uint64_t last_sequence_ = 0;
  uint64_t idle_rounds_ = 0;
};

}  // namespace cairn::kv
