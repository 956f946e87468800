#include "engine/maps/version_table.h"

#include <algorithm>
#include <iterator>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr size_t kVersionBlockEntries = 256;
constexpr size_t kLargeVersionChunks = 1024;
constexpr size_t kMaxLargeVersions = 16;

uint64_t version_table_key(uint32_t number, uint32_t version) { return uint64_t{number} << 32 | version; }

}  // namespace

uint32_t VersionTable::covered() const {
  const VersionedId at = VersionedId::of(cursor_);
  return at.version.get() - (at.number.get() == UINT32_MAX ? 0 : 1);
}

uint32_t VersionTable::next_candidate(uint32_t number, uint32_t after) const {
  uint32_t next = covered();
  ASSERT(after < next);
  if (const auto large = large_versions_.upper_bound(after); large != large_versions_.end())
    next = std::min(next, *large);
  const uint64_t key = version_table_key(number, after);
  for (auto block = std::prev(blocks_.upper_bound(key)); block != blocks_.end(); ++block) {
    const auto found = std::ranges::upper_bound(block->second, key);
    if (found != block->second.end()) return static_cast<uint32_t>(std::min(*found, version_table_key(number, next)));
  }
  return next;
}

void VersionTable::extend(const ChunkMap& chunks, size_t count) {
  const ChunkId end = VersionedId::of(cursor_).last_in(UINT32_MAX);
  for (; count > 0; --count) {
    const std::optional<ChunkId> next = chunks.next_after(cursor_);
    if (!next || *next > end) {
      cursor_ = end;
      return;
    }
    const VersionedId id = VersionedId::of(*next);
    run_ = id.version.get() == VersionedId::of(cursor_).version.get() ? run_ + 1 : 1;
    cursor_ = *next;
    insert(id);
    if (run_ == kLargeVersionChunks && large_versions_.size() < kMaxLargeVersions) {
      large_versions_.insert(id.version);
      cursor_ = id.last_in(id.version);
    }
  }
}

void VersionTable::on_create(ChunkId chunk) {
  const VersionedId id = VersionedId::of(chunk);
  if (chunk <= cursor_ && !large_versions_.contains(id.version)) insert(id);
}

void VersionTable::insert(VersionedId id) {
  const uint64_t key = version_table_key(id.number, id.version);
  std::vector<uint64_t>& block = std::prev(blocks_.upper_bound(key))->second;
  const auto at = std::ranges::lower_bound(block, key);
  if (at != block.end() && *at == key) return;
  block.insert(at, key);
  ++size_;
  if (block.size() < kVersionBlockEntries) return;
  const auto middle = block.begin() + kVersionBlockEntries / 2;
  blocks_[*middle].assign(middle, block.end());
  block.erase(middle, block.end());
  block.shrink_to_fit();
}

}  // namespace cairn::engine
