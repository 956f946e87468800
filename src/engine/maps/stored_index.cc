#include "engine/maps/stored_index.h"

#include <utility>

#include "base/assert.h"
#include "base/big_endian.h"
#include "base/endian.h"
#include "base/units.h"
#include "engine/maps/chunk_record.h"
#include "engine/sealed_block.h"
#include "kv/prefix_store.h"

namespace cairn::engine {
namespace {

enum class IndexTable : char { chunks = 'c', groups = 'g', leaks = 'l', units = 'u' };
constexpr size_t kIndexKeyPrefixBytes = 3;

template <typename T>
std::string_view raw_bytes(const T& value) {
  return {reinterpret_cast<const char*>(&value), sizeof value};
}

template <typename T>
std::string index_key(IndexTable table, const T& position) {
  return (key_prefix(KeySpace::index) + static_cast<char>(table)).append(raw_bytes(position));
}

std::string leaks_key() { return key_prefix(KeySpace::index) + static_cast<char>(IndexTable::leaks); }

template <typename T>
std::optional<T> parse_index_key(IndexTable table, std::string_view key) {
  if (key.size() != kIndexKeyPrefixBytes + sizeof(T)) return std::nullopt;
  if (key[kIndexKeyPrefixBytes - 1] != static_cast<char>(table)) return std::nullopt;
  return load<T>(std::as_bytes(std::span(key)).subspan(kIndexKeyPrefixBytes));
}

// The store's read-ahead grows within one page of a scan, so pages are large.
kv::ScanOptions index_scan() {
  const std::string prefix = key_prefix(KeySpace::index);
  return {.begin = prefix, .end = kv::prefix_end(prefix), .max_items = 32768, .max_bytes = 4 * kMiB};
}

IndexEntry entry_without_units(ChunkId id, const Chunk& chunk, bool has_delta) {
  return {.id = id,
          .group = chunk.group,
          .size = chunk.size,
          .last_change = chunk.last_change,
          .is_scattered = !chunk.slots.inherited().empty(),
          .has_delta = has_delta};
}

}  // namespace

MapUpdate MapUpdate::without_units(ChunkId id, const Chunk& chunk, bool has_delta) {
  return {.id = id, .entry = entry_without_units(id, chunk, has_delta)};
}

MapUpdate MapUpdate::of(ChunkId id, const Chunk& chunk, bool has_delta) {
  std::vector<Unit> units = chunk.units();
  IndexEntry entry = entry_without_units(id, chunk, has_delta);
  entry.units = UnitDigest::of(units);
  return {.id = id, .entry = entry, .added = std::move(units)};
}

int64_t StoredIndex::extra_references(GroupId group) const {
  const auto found = extra_references_.find(group);
  return found == extra_references_.end() ? 0 : found->second;
}

Task<Result<bool>> StoredIndex::load(uint64_t checkpoint) {
  checkpoint_ = checkpoint;
  CO_TRY(const auto value, co_await store_.get(key_prefix(KeySpace::chunk_count)));
  if (!value) co_return false;
  CO_TRY(const ChunkCount count, decode_chunk_count(*value));
  if (!count.has_index || count.checkpoint != checkpoint) co_return false;
  if (auto loaded = co_await load_tables(count.chunks); !loaded) {
    chunks_ = {};
    references_ = UnitCounts(references_.unit_count());
    extra_references_.clear();
    leaked_ = {};
    co_return std::move(loaded).error();
  }
  phase_ = Phase::complete;
  co_return true;
}

// Every unit without a reference is free, so a missing or stale record must not go unnoticed.
Task<Result<void>> StoredIndex::load_tables(uint64_t map_records) {
  UnitDigest of_chunks;
  UnitDigest of_units;
  for (kv::ScanOptions options = index_scan();;) {
    CO_TRY(const kv::ScanResult page, co_await store_.scan(options));
    for (const kv::KeyValue& record : page.items) CO_TRY(load_record(record, of_chunks, of_units));
    if (!page.more || page.items.empty()) break;
    options.begin = page.items.back().key + '\0';
  }
  if (chunks_.size() + chunks_.deltas() != map_records) {
    co_return Error(Errc::corrupt, "the chunk index does not match the number of chunk maps");
  }
  uint64_t references = references_.nonzero();
  for (const auto& [group, extra] : extra_references_) references += static_cast<uint64_t>(extra);
  if (of_chunks != of_units || references != of_units.references) {
    co_return Error(Errc::corrupt, "the reference counts do not match the chunk index");
  }
  co_return Result<void>{};
}

Result<void> StoredIndex::load_record(const kv::KeyValue& record, UnitDigest& of_chunks, UnitDigest& of_units) {
  TRY(const std::string_view body, decode_index_record(record.value));
  if (record.key == leaks_key() && body.size() == sizeof(Le64)) {
    const uint64_t packed = engine::load<Le64>(std::as_bytes(std::span(body)));
    leaked_ = {.references = packed >> 16, .hash = static_cast<uint16_t>(packed)};
    of_chunks.add(leaked_);
    return {};
  }
  if (const auto first = parse_index_key<ChunkId>(IndexTable::chunks, record.key);
      first && chunks_.append_page(*first, std::string(body), of_chunks)) {
    return {};
  }
  if (const auto block = parse_index_key<Be32>(IndexTable::units, record.key);
      block && references_.load_block(*block, body)) {
    references_.for_each_in_block(*block, [&of_units](Unit unit, uint32_t count) { of_units.add(unit, count); });
    return {};
  }
  if (const auto group = parse_index_key<Be32>(IndexTable::groups, record.key); group && body.size() == sizeof(Le64)) {
    const auto extra = engine::load<Le64>(std::as_bytes(std::span(body)));
    add_extra_references(GroupId(group->get()), static_cast<int64_t>(extra.get()));
    return {};
  }
  return Error(Errc::corrupt, "a record of the chunk index is invalid");
}

void StoredIndex::add_loaded(std::span<MapUpdate> maps) {
  ASSERT(phase_ == Phase::absent);
  for (MapUpdate& map : maps) apply_and_invert(map);
  seal_pages();
}

// Leaves in `update` what undoes it.
void StoredIndex::apply_and_invert(MapUpdate& update) {
  const std::optional<IndexEntry> previous = chunks_.exchange(update.id, update.entry);
  UnitDigest before = UnitDigest::of(update.added);
  UnitDigest after = UnitDigest::of(update.removed);
  if (previous) before.add(previous->units);
  if (update.entry) after.add(update.entry->units);
  after.add(update.leaked);
  ASSERT(before == after);  // Otherwise the map has changed before MapImage::before_change().
  if (update.entry) count_references(update.added, splits_.owner(update.entry->group, update.id), true);
  if (previous) count_references(update.removed, splits_.owner(previous->group, update.id), false);
  update.entry = previous;
  std::swap(update.added, update.removed);
  if (update.leaked.references == 0) return;
  leaked_.add(update.leaked);
  if (is_maintained()) unsaved_.insert(leaks_key());
  update.leaked = {.references = 0 - update.leaked.references, .hash = static_cast<uint16_t>(-update.leaked.hash)};
}

void StoredIndex::count_references(std::span<const Unit> units, GroupId group, bool adds) {
  int64_t extra = 0;
  uint32_t last_block = UINT32_MAX;
  for (const Unit unit : units) {
    const uint32_t before = references_.get(unit);
    ASSERT(adds || before > 0);
    const uint32_t after = adds ? before + 1 : before - 1;
    references_.set(unit, after);
    if (before > 0 && after > 0) ++extra;
    const uint32_t block = unit.value / UnitCounts::kBlockUnits;
    if (block != last_block && is_maintained()) unsaved_.insert(index_key(IndexTable::units, Be32(block)));
    last_block = block;
  }
  add_extra_references(group, adds ? extra : -extra);
}

void StoredIndex::add_extra_references(GroupId group, int64_t count) {
  if (count == 0) return;
  int64_t& extra = extra_references_[group];
  extra += count;
  if (extra == 0) extra_references_.erase(group);
  if (is_maintained()) unsaved_.insert(index_key(IndexTable::groups, Be32(group.value)));
}

void StoredIndex::seal_pages() {
  for (const ChunkId first : chunks_.seal()) {
    if (is_maintained()) unsaved_.insert(index_key(IndexTable::chunks, first));
  }
}

std::optional<std::string> StoredIndex::value_of(std::string_view key) {
  if (const auto first = parse_index_key<ChunkId>(IndexTable::chunks, key)) {
    const auto page = chunks_.pages().find(*first);
    if (page != chunks_.pages().end()) return encode_index_record(page->second);
  } else if (const auto block = parse_index_key<Be32>(IndexTable::units, key)) {
    if (references_.has_block(*block)) return encode_index_record(references_.encode_block(*block));
  } else if (const auto group = parse_index_key<Be32>(IndexTable::groups, key)) {
    const int64_t extra = extra_references(GroupId(group->get()));
    if (extra != 0) return encode_index_record(raw_bytes(Le64(static_cast<uint64_t>(extra))));
  } else if (key == leaks_key() && leaked_.references != 0) {
    return encode_index_record(raw_bytes(Le64(leaked_.references << 16 | leaked_.hash)));
  }
  return std::nullopt;
}

Result<void> StoredIndex::write(std::vector<kv::Mutation>& records, std::span<MapUpdate> updates,
                                std::optional<uint64_t> checkpoint) {
  for (MapUpdate& update : updates) apply_and_invert(update);
  seal_pages();
  const size_t given = records.size();
  for (const std::string& key : unsaved_) records.push_back({key, value_of(key)});
  const ChunkCount count{.checkpoint = checkpoint.value_or(checkpoint_),
                         .chunks = chunks_.size() + chunks_.deltas(),
                         .has_index = is_maintained() && unconverted_.empty()};
  records.push_back({key_prefix(KeySpace::chunk_count), encode_chunk_count(count)});
  Result<void> written = store_.write(records);
  records.resize(given);
  if (!written) {
    // Pages may be divided differently afterwards, so their keys stay unsaved.
    for (size_t i = updates.size(); i-- > 0;) apply_and_invert(updates[i]);
    seal_pages();
    return written;
  }
  unsaved_.clear();
  checkpoint_ = count.checkpoint;
  if (count.has_index) phase_ = Phase::complete;
  return {};
}

Result<void> StoredIndex::write_split(std::vector<kv::Mutation>& records, GroupId parent, GroupId child,
                                      int64_t extra) {
  const auto transfer = [&](int64_t count) {
    add_extra_references(parent, -count);
    add_extra_references(child, count);
  };
  transfer(extra);
  Result<void> written = write(records);
  if (!written) transfer(-extra);
  return written;
}

Task<Result<void>> StoredIndex::begin_conversion() {
  // An interrupted conversion or an invalid index has left records, which are overwritten or deleted.
  std::vector<std::string> keys;
  kv::ScanOptions options = index_scan();
  options.keys_only = options.skip_corrupt = true;
  for (;;) {
    CO_TRY(kv::ScanResult page, co_await store_.scan(options));
    for (kv::KeyValue& record : page.items) keys.push_back(std::move(record.key));
    if (!page.more || page.items.empty()) break;
    options.begin = keys.back() + '\0';
  }
  if (phase_ != Phase::absent) co_return Result<void>{};
  for (const auto& [first, page] : chunks_.pages()) keys.push_back(index_key(IndexTable::chunks, first));
  for (const auto& [group, extra] : extra_references_) keys.push_back(index_key(IndexTable::groups, Be32(group.value)));
  for (uint32_t block = 0; block < references_.block_count(); ++block) {
    if (references_.has_block(block)) keys.push_back(index_key(IndexTable::units, Be32(block)));
  }
  if (leaked_.references != 0) keys.push_back(leaks_key());
  unconverted_ = std::move(keys);
  phase_ = Phase::converting;
  co_return Result<void>{};
}

Task<Result<void>> StoredIndex::convert(size_t bytes) {
  if (phase_ == Phase::absent) CO_TRY(co_await begin_conversion());
  for (size_t taken = 0; taken < bytes && !unconverted_.empty(); unconverted_.pop_back()) {
    taken += unconverted_.back().size() + value_of(unconverted_.back()).value_or("").size();
    unsaved_.insert(unconverted_.back());
  }
  if (unconverted_.empty()) unconverted_.shrink_to_fit();
  co_return Result<void>{};
}

// If this write fails, the next one has the same effect.
Task<void> StoredIndex::invalidate() {
  if (std::exchange(phase_, Phase::invalid) != Phase::complete) co_return;
  std::vector<kv::Mutation> none;
  if (write(none)) (void)co_await store_.flush();
}

}  // namespace cairn::engine
