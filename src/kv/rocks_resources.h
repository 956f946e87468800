// RocksResources: what the databases of a node share. They have one block cache, to which their memtables are charged,
// and each gets an equal part of the memory for memtables.
//
// One WriteBufferManager for all would not do: RocksDB 7.8 then flushes the database that is being written, however
// small its memtable, and never the idle ones that hold the memory.
#pragma once

#include <rocksdb/cache.h>
#include <rocksdb/write_buffer_manager.h>
// From RocksDB 8 on, cache.h only declares rocksdb::Cache.
#if __has_include(<rocksdb/advanced_cache.h>)
#include <rocksdb/advanced_cache.h>
#endif

#include <memory>
#include <mutex>
#include <vector>

namespace cairn::kv {

// Thread-safe.
class RocksResources {
 public:
  RocksResources(size_t cache_bytes, size_t write_buffer_bytes);

  const std::shared_ptr<rocksdb::Cache>& cache() const { return cache_; }
  std::shared_ptr<rocksdb::WriteBufferManager> add_database();
  void remove_database(const std::shared_ptr<rocksdb::WriteBufferManager>& buffers);

 private:
  void divide();

  const std::shared_ptr<rocksdb::Cache> cache_;
  const size_t write_buffer_bytes_;
  std::mutex mutex_;
  std::vector<std::shared_ptr<rocksdb::WriteBufferManager>> databases_;
};

}  // namespace cairn::kv
