// RecordCache: a file system's records as its leader sees them: what is stored, overlaid by what is not committed yet.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>

namespace cairn::file {

class RecordCache {
 public:
  static constexpr size_t kMaxBytes = size_t{8} << 20;

  struct Entry {
    std::optional<std::string> value;  // none: it is absent
    uint64_t awaited_batch = 0;        // nobody may be told about the value before this batch is committed
    uint64_t written_by = 0;           // it stays cached until this batch is committed
    bool used = true;
  };

  // The key under which a snapshot's value is cached.
  static std::string key_in(uint32_t snapshot, const std::string& key);

  // Null: it must be loaded.
  const Entry* find(const std::string& key);
  // Changes when entries are evicted. A load during which it has changed may have read an outdated value.
  uint64_t evictions() const { return evictions_; }
  void add_loaded(std::string key, std::optional<std::string> value);
  void write(const std::string& key, std::optional<std::string> value, uint64_t batch, bool awaited);
  // If it is too large, evicts the committed entries that have not been used since the last time.
  void trim(uint64_t committed_batch, size_t max_bytes = kMaxBytes);

 private:
  std::unordered_map<std::string, Entry> entries_;
  size_t bytes_ = 0;
  uint64_t evictions_ = 0;
};

}  // namespace cairn::file
