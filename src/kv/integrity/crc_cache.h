// CrcCache: the page CRCs of recently read segments of parity files, so that most reads take one I/O. It is
// direct-mapped, and takes a thousandth of the bytes that it covers, up to 16 MiB. Thread-safe.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <unordered_map>
#include <utility>

#include "kv/integrity/redundancy.h"

namespace cairn::kv {

// The key is the CRC of the segment's CRC page. If two segments have the same, the pages of one don't match what is
// cached, and its reads take the slow path, which doesn't use the cache.
class CrcCache {
 public:
  std::shared_ptr<const PageCrcs> find(uint32_t key) const {
    const std::lock_guard lock(mutex_);
    const auto found = slots_.find(key % kSlots);
    return found != slots_.end() && found->second.first == key ? found->second.second : nullptr;
  }
  void insert(uint32_t key, std::shared_ptr<const PageCrcs> crcs) {
    const std::lock_guard lock(mutex_);
    slots_[key % kSlots] = {key, std::move(crcs)};
  }
  void erase(uint32_t key) {
    const std::lock_guard lock(mutex_);
    const auto found = slots_.find(key % kSlots);
    if (found != slots_.end() && found->second.first == key) slots_.erase(found);
  }

 private:
  static constexpr uint32_t kSlots = 16384;

  mutable std::mutex mutex_;
  std::unordered_map<uint32_t, std::pair<uint32_t, std::shared_ptr<const PageCrcs>>> slots_;
};

}  // namespace cairn::kv
