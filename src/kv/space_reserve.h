// SpaceReserve: a preallocated file beside a RocksDB database. When something else has filled the file system, the
// file's space is lent to flushes and compactions, so that checkpoints and deletes go on; it is taken back afterwards,
// before the other writer gets it.
#pragma once

#include <rocksdb/listener.h>

#include <cstdint>
#include <mutex>
#include <string>

#include "base/fd.h"

namespace cairn::kv {

class SpaceReserve final : public rocksdb::EventListener {
 public:
  // At most a sixteenth of the file system. Without the right to create the file, or without fallocate, there is no
  // reserve.
  SpaceReserve(const std::string& directory, uint64_t bytes);

  // Around anything that writes to the directory. From any thread.
  void begin_job();
  void end_job();

  void OnFlushBegin(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override { begin_job(); }
  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override { end_job(); }
  void OnCompactionBegin(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& /*info*/) override { begin_job(); }
  void OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& /*info*/) override { end_job(); }

 private:
  uint64_t available_bytes() const;

  Fd file_;
  uint64_t wanted_bytes_ = 0;
  std::mutex mutex_;
  // A flush that fails is never reported as completed, so this may stay too high. That matters only on a full disk.
  uint32_t jobs_ = 0;
  uint64_t held_bytes_ = 0;
};

}  // namespace cairn::kv
