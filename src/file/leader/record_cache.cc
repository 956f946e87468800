#include "file/leader/record_cache.h"

#include <utility>

#include "file/leader/keys.h"

namespace cairn::file {
namespace {

size_t cached_bytes(const std::string& key, const RecordCache::Entry& entry) {
  constexpr size_t kOverhead = 160;
  return kOverhead + key.size() + (entry.value ? entry.value->size() : 0);
}

}  // namespace

std::string RecordCache::key_in(uint32_t snapshot, const std::string& key) {
  return snapshot == 0 ? key : keys::with_number<4>("S", snapshot).append(key);
}

const RecordCache::Entry* RecordCache::find(const std::string& key) {
  const auto found = entries_.find(key);
  if (found == entries_.end()) return nullptr;
  found->second.used = true;
  return &found->second;
}

void RecordCache::add_loaded(std::string key, std::optional<std::string> value) {
  // What is there already was written meanwhile, and is newer.
  const auto [at, added] = entries_.try_emplace(std::move(key), Entry{.value = std::move(value)});
  if (added) bytes_ += cached_bytes(at->first, at->second);
}

void RecordCache::write(const std::string& key, std::optional<std::string> value, uint64_t batch, bool awaited) {
  const auto [at, added] = entries_.try_emplace(key);
  Entry& entry = at->second;
  if (!added) bytes_ -= cached_bytes(key, entry);
  entry = {.value = std::move(value), .awaited_batch = awaited ? batch : entry.awaited_batch, .written_by = batch};
  bytes_ += cached_bytes(key, entry);
}

void RecordCache::trim(uint64_t committed_batch, size_t max_bytes) {
  if (bytes_ <= max_bytes) return;
  ++evictions_;
  // The first pass spares what was used. If that leaves too much, the second one doesn't.
  for (int pass = 0; pass < 2 && bytes_ > max_bytes / 4 * 3; ++pass) {
    for (auto at = entries_.begin(); at != entries_.end();) {
      if (std::exchange(at->second.used, false) || at->second.written_by > committed_batch) {
        ++at;
        continue;
      }
      bytes_ -= cached_bytes(at->first, at->second);
      at = entries_.erase(at);
    }
  }
}

}  // namespace cairn::file
