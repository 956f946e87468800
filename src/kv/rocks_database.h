// The database behind RocksStore and its views: for this module's own files only.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/db.h>

#include <memory>
#include <mutex>
#include <string>
#include <string_view>

#include "base/status.h"
#include "kv/device_files.h"
#include "kv/disk_watch.h"
#include "kv/integrity/compaction_guard.h"
#include "kv/rocks_resources.h"
#include "kv/rocks_store.h"
#include "kv/space_reclaimer.h"

namespace cairn::kv {

class SpaceReserve;

// Shared by the store, its views and their operations in flight. RocksDB is safe to use from many threads.
struct RocksDatabase {
  RocksDatabase() = default;
  RocksDatabase(const RocksDatabase&) = delete;
  RocksDatabase& operator=(const RocksDatabase&) = delete;
  ~RocksDatabase() {
    if (resources != nullptr) resources->remove_database(write_buffers);
  }

  bool nearly_full() const { return files != nullptr ? files->nearly_full() : disk->nearly_full(); }
  bool full() const { return files != nullptr ? files->full() : disk->full(); }

  std::string path;
  // One of these two is set.
  DeviceFiles* files = nullptr;
  std::shared_ptr<DiskWatch> disk;
  std::shared_ptr<SpaceReserve> reserve;  // may be null
  std::shared_ptr<RocksResources> resources;
  std::shared_ptr<rocksdb::WriteBufferManager> write_buffers;
  std::shared_ptr<CompactionGuard> guard;
  SpaceReclaimer reclaimer;
  std::mutex salvage_mutex;
  RocksStore::GapFilter may_skip;     // guarded by salvage_mutex
  std::unique_ptr<rocksdb::Env> env;  // of `files`
  std::unique_ptr<rocksdb::DB> db;
};

rocksdb::Options rocks_options(const RocksStore::Options& options, const std::shared_ptr<rocksdb::Cache>& cache);
// status.ok() is false.
Error rocks_error(const rocksdb::Status& status, std::string_view what);

// A scan that passed over this many deleted keys asks RocksDB to get rid of them.
inline constexpr uint64_t kDeletedKeysWorthTrimming = 4096;

}  // namespace cairn::kv
