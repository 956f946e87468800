// RocksDB's skip list with a cheaper comparison. Debian builds the library with assertions, which compare dozens of
// keys for each insert, and its own comparison costs two virtual calls and a thread-local lookup.
#pragma once

#include <rocksdb/memtablerep.h>

#include <memory>

namespace cairn::kv {

// Only for databases with the default, bytewise order of keys.
std::shared_ptr<rocksdb::MemTableRepFactory> bytewise_memtable_factory();

}  // namespace cairn::kv
