// RecordCache: a file system's records as its leader sees them: what is stored, overlaid by what is not committed yet.
//
// It may hold millions of records. They are packed into segments, so that neither eviction nor freeing the cache
// stalls the reactor.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/cache_budget.h"

namespace cairn::file {

class RecordCache {
 public:
  // What each cache may hold without a share of the budget.
  static constexpr size_t kOwnBytes = size_t{8} << 20;

  using Value = std::optional<std::string_view>;  // none: the record is absent
  struct Entry {
    Value value;                 // valid until the cache changes
    uint64_t awaited_batch = 0;  // nobody may be told about the value before this batch is committed
  };

  // `budget` outlives the cache, or is null.
  explicit RecordCache(CacheBudget* budget) : budget_(budget) {}
  RecordCache(const RecordCache&) = delete;
  RecordCache& operator=(const RecordCache&) = delete;
  ~RecordCache() { claim_share(false); }

  // The key under which a snapshot's value is cached.
  static std::string key_in(uint32_t snapshot, const std::string& key);

  // None: it must be loaded.
  std::optional<Entry> find(std::string_view key);
  // Changes when `key` may have been evicted. A load during which it has changed may have read an outdated value.
  uint64_t evictions(std::string_view key) const;
  void add_loaded(std::string_view key, Value value);
  // The value stays cached until `batch` is committed.
  void write(std::string_view key, Value value, uint64_t batch, bool awaited);
  // If it is too large, evicts some committed entries that have not been used lately.
  void trim(uint64_t committed_batch);
  // Evicts everything, unless a write is not committed yet.
  void clear(uint64_t committed_batch);
  size_t bytes() const { return bytes_; }

 private:
  static constexpr size_t kSegments = 256;

  struct Header;
  struct Slot {
    uint32_t hash = 0;
    uint32_t at = 0;  // the entry's position in `words`, plus one; 0: the slot is free
  };
  // A hash table with linear probing. Entries leave it only when it is rebuilt.
  struct Segment {
    std::vector<Slot> slots;
    std::vector<uint64_t> words;  // for each entry its Header, key and value
    uint32_t entries = 0;
    uint32_t replaced_words = 0;
    uint64_t evictions = 0;

    size_t bytes() const { return slots.capacity() * sizeof(Slot) + words.capacity() * sizeof(uint64_t); }
    Header& entry(Slot slot);
    // That of the key, or else a free one. There must be slots.
    Slot& slot_of(uint32_t hash, std::string_view key);
    void resize_slots(size_t count);
    Slot append(uint32_t hash, size_t count);
    template <typename Keep>
    void rebuild(Keep keep);
  };

  Header* lookup(std::string_view key);
  Header& put(std::string_view key, Value value);
  void claim_share(bool wanted);

  CacheBudget* const budget_;
  bool has_share_ = false;
  std::array<Segment, kSegments> segments_;
  size_t clock_hand_ = 0;
  size_t bytes_ = 0;
  uint64_t last_batch_ = 0;
};

}  // namespace cairn::file
