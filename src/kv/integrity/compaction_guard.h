// CompactionGuard keeps a database writable when its compactions can't succeed.
//
// By itself, RocksDB refuses all writes for good once a compaction has met a corrupt block, and stalls them when level
// 0 grows because a compaction finds no space. A failed compaction changes nothing, so the guard discards its error and
// pauses automatic compactions, which also turns the stalls off. Meanwhile it merges the newest tables of level 0.
//
// A corrupt table thus stays in its place. Reads that need its bad block fail, and never find an older value below it.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/listener.h>

#include <atomic>
#include <cstdint>
#include <mutex>
#include <set>
#include <string>

#include "kv/device_files.h"

namespace cairn::kv {

// Thread-safe, except for maintain().
class CompactionGuard final : public rocksdb::EventListener {
 public:
  // `files` is null for a database in a directory, whose space is SpaceReserve's concern.
  // If `deferred_rounds` is not zero, the database opens with compactions disabled; see RocksStore::Options.
  explicit CompactionGuard(DeviceFiles* files, uint64_t deferred_rounds = 0)
      : files_(files), paused_(deferred_rounds > 0), deferred_rounds_(deferred_rounds) {}

  // Of a read or a compaction. Remembers the table, if the status says that one is corrupt.
  void note(const rocksdb::Status& status);
  void set_corrupt(const std::string& table, bool corrupt);
  std::set<std::string> corrupt_tables() const;

  // About once a second, from one thread. Blocks.
  void maintain(rocksdb::DB& db);
  // Before a flush: on a full device, frees the space that compactions and small tables hold. Blocks.
  void make_room(rocksdb::DB& db) const;

  void OnBackgroundError(rocksdb::BackgroundErrorReason reason, rocksdb::Status* status) override;
  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override { ++flushes_; }
  void OnTableFileDeleted(const rocksdb::TableFileDeletionInfo& info) override;

 private:
  bool waits_for_space();
  void merge_newest_tables(rocksdb::DB& db, size_t least) const;

  DeviceFiles* const files_;
  mutable std::mutex mutex_;
  std::set<std::string> corrupt_;
  std::atomic<bool> ran_out_of_space_{false};
  std::atomic<uint64_t> flushes_{0};
  // Of maintain().
  bool paused_;
  uint64_t deferred_rounds_;
  int rounds_until_retry_ = 0;
  uint64_t available_at_failure_ = 0;
};

}  // namespace cairn::kv
