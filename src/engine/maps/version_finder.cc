#include "engine/maps/version_finder.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "engine/placement_hash.h"

namespace cairn::engine {
namespace {

// A family with few versions needs no table.
constexpr size_t kMissesWithoutTable = 32;
// Adding this many costs about as much as a lookup, which decodes a page of the index.
constexpr size_t kTableEntriesPerMiss = 16;
constexpr size_t kVersionLookupsPerTurn = 128;
constexpr Duration kVersionTableLifetime = seconds(30);

}  // namespace

VersionFinder::VersionFinder(Loop& loop, ChunkMap& chunks, size_t max_entries)
    : loop_(loop), chunks_(chunks), max_entries_(max_entries) {
  chunks_.set_on_create([this](ChunkId chunk) { on_create(chunk); });
}

VersionFinder::~VersionFinder() {
  ASSERT(searches_.empty());
  chunks_.set_on_create({});
  loop_.disarm(expiry_);
}

Task<std::vector<ChunkId>> VersionFinder::find(VersionQuery query) {
  std::vector<ChunkId> found;
  if (query.chunk.bytes[0] < kFirstVersionedTag) co_return found;
  const VersionedId id = VersionedId::of(query.chunk);
  const auto search = searches_.insert(searches_.end(), Search{.chunk = query.chunk});
  uint32_t reached = query.after;
  for (size_t steps = 1; reached < query.until && found.size() < query.limit; ++steps) {
    if (steps % kVersionLookupsPerTurn == 0) co_await loop_.yield();
    const std::optional<uint32_t> next = next_candidate(id, reached);
    if (!next || *next > query.until) break;
    reached = *next;
    if (matches(query, reached)) {
      found.push_back(id.in(reached));
    } else if (steps - found.size() > kMissesWithoutTable) {
      extend_table(id, reached);
    }
  }
  for (const uint32_t version : search->created) {
    if (version <= query.after || version > reached || !matches(query, version)) continue;
    const auto at = std::ranges::lower_bound(found, id.in(version));
    if (at == found.end() || *at != id.in(version)) found.insert(at, id.in(version));
  }
  searches_.erase(search);
  found.resize(std::min(found.size(), query.limit));
  co_return found;
}

std::optional<uint32_t> VersionFinder::next_candidate(VersionedId id, uint32_t after) {
  if (const auto known = families_.find(id.family); known != families_.end()) {
    Family& family = known->second;
    family.is_used = true;
    if (after < family.table.covered()) return family.table.next_candidate(id.number, after);
  }
  // Most version numbers belong to deleted layers, so this skips to the next one that has a chunk.
  const std::optional<ChunkId> next = chunks_.next_after(id.last_in(after));
  if (!next || *next > id.last_in(UINT32_MAX)) return std::nullopt;
  return VersionedId::of(*next).version.get();
}

bool VersionFinder::matches(const VersionQuery& query, uint32_t version) {
  ++lookups_;
  const auto stat = chunks_.stat(VersionedId::of(query.chunk).in(version));
  return stat && (!query.group || stat->group == *query.group);
}

// A quarter of the entries is left for new chunks.
void VersionFinder::extend_table(VersionedId id, uint32_t missed_version) {
  if (entries_ + kTableEntriesPerMiss > max_entries_ / 4 * 3) return;
  if (!families_.contains(id.family)) families_.emplace(id.family, Family{.table = VersionTable(id)});
  VersionTable& table = families_.at(id.family).table;
  entries_ -= table.size();
  if (missed_version >= table.covered()) table.extend(chunks_, kTableEntriesPerMiss);
  entries_ += table.size();
  if (!expiry_.armed()) loop_.arm_in(expiry_, kVersionTableLifetime);
}

void VersionFinder::on_create(ChunkId chunk) {
  const VersionedId id = VersionedId::of(chunk);
  for (Search& search : searches_) {
    if (VersionedId::of(search.chunk).in(id.version) == chunk) search.created.insert(id.version);
  }
  const auto known = families_.find(id.family);
  if (known == families_.end()) return;
  VersionTable& table = known->second.table;
  entries_ -= table.size();
  table.on_create(chunk);
  if (entries_ + table.size() > max_entries_) {
    families_.erase(known);
  } else {
    entries_ += table.size();
  }
}

void VersionFinder::expire() {
  std::erase_if(families_, [](const auto& entry) { return !entry.second.is_used; });
  entries_ = 0;
  for (auto& [id, family] : families_) {
    family.is_used = false;
    entries_ += family.table.size();
  }
  if (!families_.empty()) loop_.arm_in(expiry_, kVersionTableLifetime);
}

}  // namespace cairn::engine
