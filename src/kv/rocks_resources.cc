#include "kv/rocks_resources.h"

#include <rocksdb/env.h>

#include <algorithm>

namespace cairn::kv {

RocksResources::RocksResources(size_t cache_bytes, size_t write_buffer_bytes)
    : cache_(rocksdb::NewLRUCache(cache_bytes, 4, false, 0.3)), write_buffer_bytes_(write_buffer_bytes) {}

std::shared_ptr<rocksdb::WriteBufferManager> RocksResources::add_database() {
  const std::lock_guard lock(mutex_);
  databases_.push_back(std::make_shared<rocksdb::WriteBufferManager>(write_buffer_bytes_, cache_));
  divide();
  // The thread pools belong to the process. With a thread for each database, a hung device stalls no other.
  for (const auto pool : {rocksdb::Env::Priority::HIGH, rocksdb::Env::Priority::LOW}) {
    rocksdb::Env::Default()->IncBackgroundThreadsIfNeeded(static_cast<int>(databases_.size()), pool);
  }
  return databases_.back();
}

void RocksResources::remove_database(const std::shared_ptr<rocksdb::WriteBufferManager>& buffers) {
  const std::lock_guard lock(mutex_);
  std::erase(databases_, buffers);
  divide();
}

// Together they get half of the cache, or one write buffer if that is more. An eighth is four of a memtable's blocks.
void RocksResources::divide() {
  const size_t total = std::max(write_buffer_bytes_, cache_->GetCapacity() / 2);
  for (const auto& buffers : databases_) {
    buffers->SetBufferSize(std::clamp(total / databases_.size(), write_buffer_bytes_ / 8, write_buffer_bytes_));
  }
}

}  // namespace cairn::kv
