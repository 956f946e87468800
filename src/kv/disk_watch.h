// DiskWatch: whether the file system below a RocksDB database is nearly full. Looked at whenever the database has
// written files, on its own threads, so that nobody waits for the answer.
#pragma once

#include <rocksdb/listener.h>

#include <atomic>
#include <cstdint>
#include <string>
#include <utility>

namespace cairn::kv {

class DiskWatch final : public rocksdb::EventListener {
 public:
  // Indexes and compactions must go on when users' data is refused, or nothing could be deleted any more.
  static constexpr uint64_t kKeptBytes = uint64_t{4} << 30;
  static constexpr uint64_t kKeptShare = 10;  // a tenth of a small disk
  // Below this, clients add nothing: it would use up the SpaceReserve.
  static constexpr uint64_t kLastBytes = uint64_t{64} << 20;
  static constexpr uint64_t kLastShare = 64;

  explicit DiskWatch(std::string path) : path_(std::move(path)) {}

  void look();
  bool nearly_full() const { return nearly_full_.load(std::memory_order_relaxed); }
  bool full() const { return full_.load(std::memory_order_relaxed); }
  uint64_t available_bytes() const { return available_bytes_.load(std::memory_order_relaxed); }

  void OnFlushCompleted(rocksdb::DB* /*db*/, const rocksdb::FlushJobInfo& /*info*/) override { look(); }
  void OnCompactionCompleted(rocksdb::DB* /*db*/, const rocksdb::CompactionJobInfo& /*info*/) override { look(); }

 private:
  const std::string path_;
  std::atomic<bool> nearly_full_{false};
  std::atomic<bool> full_{false};
  std::atomic<uint64_t> available_bytes_{0};
};

}  // namespace cairn::kv
