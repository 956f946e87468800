// DeviceFiles as RocksDB's FileSystem. What RocksDB 7.8 relies on, and what it gets:
//
//   table file   append, Sync, Close, Fsync of the directory, and only then an edit in the manifest: the Fsync commits
//   manifest     append, Sync: the file is in the table, so the Sync commits
//   CURRENT      a temporary file is synced and renamed: the rename commits, and with it the new manifest
//   deletes      need not be durable, since the next open deletes what the manifest doesn't list
//   no space     Status::NoSpace, after which RocksDB polls GetFreeSpace and resumes a flush by itself
//   LOCK         nothing: the process has the device to itself
#pragma once

#include <rocksdb/env.h>
#include <rocksdb/options.h>

#include <memory>

#include "kv/device_files.h"

namespace cairn::kv {

// Sets `options` so that the database is in `files`; its path doesn't matter. `files` outlives the result, which
// outlives the database.
std::unique_ptr<rocksdb::Env> use_device_files(DeviceFiles& files, rocksdb::Options& options);

}  // namespace cairn::kv
