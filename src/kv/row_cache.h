// RowCache: the values of recently read keys, or their absence. Most batches check the same few keys, such as a
// bucket's state, and a lookup in RocksDB searches every memory table and level again each time.
//
// Direct-mapped, so its size is fixed. Its owner must show it every write. One thread.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "kv/ordered_store.h"

namespace cairn::kv {

class RowCache {
 public:
  static constexpr size_t kSlots = 256;
  static constexpr size_t kMaxRowBytes = 512;  // key and value

  // Null if the key is not cached. Valid until the next change.
  const std::optional<std::string>* find(std::string_view key) const;
  // `value` is what the store holds now.
  void insert(std::string_view key, const std::optional<std::string>& value);
  // Only a key that is cached stays so: most written keys are not read soon.
  void update(const Mutation& written);
  void clear() { slots_.clear(); }

 private:
  struct Slot {
    bool used = false;
    std::string key;
    std::optional<std::string> value;
  };
  std::vector<Slot> slots_;  // empty until the first insert
};

}  // namespace cairn::kv
