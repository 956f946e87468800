#include "engine/maps/chunk_record.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstring>
#include <span>

#include "engine/sealed_block.h"
#include "engine/shard.h"

namespace cairn::engine {
namespace {

template <typename T>
void append(std::string& out, const T& value) {
  static_assert(std::is_trivially_copyable_v<T>);
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

std::span<const std::byte> bytes_of(std::string_view text) { return std::as_bytes(std::span(text)); }

// All values have `version` first and `crc` at offset 4.
constexpr size_t kCrcOffset = 4;
static_assert(offsetof(ChunkRecordOnDisk, crc) == kCrcOffset && offsetof(MarkOnDisk, crc) == kCrcOffset &&
              offsetof(IdentityOnDisk, crc) == kCrcOffset && offsetof(GroupStateOnDisk, crc) == kCrcOffset &&
              offsetof(ChunkCountOnDisk, crc) == kCrcOffset && offsetof(SplitOnDisk, crc) == kCrcOffset);

void seal(std::string& value) {
  const Le32 crc(crc_without_field(bytes_of(value), kCrcOffset));
  value.replace(kCrcOffset, sizeof crc, reinterpret_cast<const char*>(&crc), sizeof crc);
}

template <typename T>
Result<T> open(std::string_view value) {
  if (value.size() < sizeof(T)) return Error(Errc::corrupt, "a value in the metadata store is too short");
  const auto bytes = bytes_of(value);
  if (load<Le32>(bytes.subspan(kCrcOffset)) != crc_without_field(bytes, kCrcOffset)) {
    return Error(Errc::corrupt, "a value in the metadata store does not match its checksum");
  }
  if (load<Le16>(bytes) > T::kVersion) {
    return Error(Errc::unsupported,
                 "the metadata store was written by a newer release: upgrade this node. Nothing was written");
  }
  return load<T>(bytes);
}

Result<UnitSlot> decode_slot(const SlotOnDisk& disk, uint32_t unit_count) {
  UnitSlot slot;
  slot.unit = Unit(disk.unit);
  slot.present = disk.present;
  slot.lost = disk.lost;
  if (slot.unit.value >= unit_count || (slot.present & slot.lost) != 0 || (slot.present | slot.lost) == 0) {
    return Error(Errc::corrupt, "a chunk map in the metadata store is invalid");
  }
  return slot;
}

}  // namespace

std::string key_prefix(KeySpace space) { return {kEngineKeyByte, static_cast<char>(space)}; }

std::string chunk_key(ChunkId chunk) {
  return key_prefix(KeySpace::chunk).append(reinterpret_cast<const char*>(chunk.bytes.data()), chunk.bytes.size());
}

std::string delta_key(ChunkId chunk) { return chunk_key(chunk) + 'd'; }

std::optional<ChunkId> parse_delta_key(std::string_view key) {
  return key.ends_with('d') ? parse_chunk_key(key.substr(0, key.size() - 1)) : std::nullopt;
}

std::string mark_key(KeySpace space, GroupId group) {
  std::string key = key_prefix(space);
  for (int shift = 24; shift >= 0; shift -= 8) key.push_back(static_cast<char>(group.value >> shift & 0xff));
  return key;
}

std::optional<ChunkId> parse_chunk_key(std::string_view key) {
  const std::string prefix = key_prefix(KeySpace::chunk);
  ChunkId chunk;
  if (!key.starts_with(prefix) || key.size() != prefix.size() + chunk.bytes.size()) return std::nullopt;
  return load<ChunkId>(bytes_of(key.substr(prefix.size())));
}

std::optional<GroupId> parse_mark_key(KeySpace space, std::string_view key) {
  const std::string prefix = key_prefix(space);
  if (!key.starts_with(prefix) || key.size() != prefix.size() + sizeof(uint32_t)) return std::nullopt;
  uint32_t group = 0;
  for (const char c : key.substr(prefix.size())) group = group << 8 | static_cast<uint8_t>(c);
  return GroupId(group);
}

namespace {

// Those of the slot's pages that lie in `unit`.
void append_slot(std::string& value, size_t index, const UnitSlot& slot, Unit unit, uint16_t pages, uint16_t lost) {
  SlotOnDisk disk{};
  disk.index = static_cast<uint8_t>(index);
  disk.present = pages;
  disk.lost = lost;
  disk.unit = unit.value;
  append(value, disk);
  std::array<Le32, kPagesPerUnit> crcs;
  size_t count = 0;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if ((pages >> page & 1) != 0) crcs[count++] = slot.crc[page];
  }
  value.append(reinterpret_cast<const char*>(crcs.data()), count * sizeof(Le32));
}

// What stands in the store of one unit of a slot; its first one is the slot's own.
bool add_slot(Chunk& chunk, const SlotOnDisk& disk, const UnitSlot& read) {
  UnitSlot& slot = chunk.slot(disk.index);
  if (!slot.mapped()) {
    slot = read;
    return true;
  }
  if (read.lost != 0 || ((slot.present | slot.lost) & read.present) != 0) return false;
  slot.present |= read.present;
  for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
    if (read.is_present(page)) slot.crc[page] = read.crc[page];
  }
  chunk.slots.change().inherited.push_back({read.unit, read.present, disk.index});
  return true;
}

}  // namespace

std::string encode_chunk(const Chunk& chunk, SlotMask wanted) {
  std::string value;
  ChunkRecordOnDisk disk{};
  disk.version = chunk.slots.inherited().empty() ? 1 : 2;
  disk.group = chunk.group.value;
  disk.size = chunk.size;
  disk.last_change = chunk.last_change.value;
  append(value, disk);
  uint16_t slots = 0;
  for (size_t i = 0; i < chunk.slots.size(); ++i) {
    const UnitSlot& slot = chunk.slots[i];
    if ((wanted >> i & 1) == 0 || !slot.mapped()) continue;
    const auto own = static_cast<uint16_t>(slot.present & ~chunk.inherited_pages(static_cast<uint32_t>(i)));
    append_slot(value, i, slot, slot.unit, own, slot.lost);
    ++slots;
    for (const Inherited& one : chunk.slots.inherited()) {
      if (one.slot != i) continue;
      append_slot(value, i, slot, one.unit, one.pages, 0);
      ++slots;
    }
  }
  const Le16 slot_count(slots);
  value.replace(offsetof(ChunkRecordOnDisk, slot_count), sizeof slot_count, reinterpret_cast<const char*>(&slot_count),
                sizeof slot_count);
  seal(value);
  return value;
}

Result<Chunk> decode_chunk(std::string_view value, uint32_t unit_count) {
  TRY(const auto disk, open<ChunkRecordOnDisk>(value));
  Chunk chunk;
  chunk.group = GroupId(disk.group);
  chunk.size = disk.size;
  chunk.last_change = Index(disk.last_change);
  const Error impossible(Errc::corrupt, "a chunk map in the metadata store is invalid");
  if (chunk.size > kChunkBytes || disk.slot_count > kPagesPerChunk) return impossible;
  chunk.slots.change().units.reserve(disk.slot_count);
  auto rest = bytes_of(value).subspan(sizeof disk);
  uint32_t next_index = 0;
  for (uint32_t i = 0; i < disk.slot_count; ++i) {
    if (rest.size() < sizeof(SlotOnDisk)) return impossible;
    const auto slot_disk = load<SlotOnDisk>(rest);
    rest = rest.subspan(sizeof slot_disk);
    if (slot_disk.index < next_index || slot_disk.index >= kUnitsPerChunk) return impossible;
    next_index = slot_disk.index + (disk.version > 1 ? 0 : 1);
    TRY(UnitSlot slot, decode_slot(slot_disk, unit_count));
    if (rest.size() < static_cast<size_t>(std::popcount(slot.present)) * sizeof(Le32)) return impossible;
    for (uint32_t page = 0; page < kPagesPerUnit; ++page) {
      if (!slot.is_present(page)) continue;
      slot.crc[page] = load<Le32>(rest);
      rest = rest.subspan(sizeof(Le32));
    }
    if (!add_slot(chunk, slot_disk, slot)) return impossible;
  }
  if (!rest.empty()) return impossible;
  return chunk;
}

std::string encode_delta(const Chunk& chunk, SlotMask slots) {
  static_assert(offsetof(ChunkDeltaOnDisk, crc) == kCrcOffset);
  std::string value;
  ChunkDeltaOnDisk disk{};
  disk.version = ChunkDeltaOnDisk::kVersion;
  disk.slots = slots;
  append(value, disk);
  value += encode_chunk(chunk, slots);
  seal(value);
  return value;
}

Result<SlotMask> slots_of_delta(std::string_view value) {
  TRY(const auto disk, open<ChunkDeltaOnDisk>(value));
  return disk.slots.get();
}

Result<void> apply_delta(Chunk& chunk, std::string_view value, uint32_t unit_count) {
  TRY(const SlotMask slots, slots_of_delta(value));
  TRY(const Chunk changed, decode_chunk(value.substr(sizeof(ChunkDeltaOnDisk)), unit_count));
  const auto is_replaced = [slots](uint32_t index) { return (slots >> index & 1) != 0; };
  for (uint32_t index = 0; index < std::max(chunk.slots.size(), changed.slots.size()); ++index) {
    const UnitSlot* slot = changed.find_slot(index);
    if (is_replaced(index)) {
      chunk.slot(index) = slot == nullptr ? UnitSlot{} : *slot;
    } else if (slot != nullptr && slot->mapped()) {
      return Error(Errc::corrupt, "a chunk map's delta in the metadata store is invalid");
    }
  }
  std::vector<Inherited>& inherited = chunk.slots.change().inherited;
  std::erase_if(inherited, [&](const Inherited& one) { return is_replaced(one.slot); });
  inherited.insert(inherited.end(), changed.slots.inherited().begin(), changed.slots.inherited().end());
  chunk.delta_slots = slots;
  chunk.group = changed.group;
  chunk.size = changed.size;
  chunk.last_change = changed.last_change;
  return {};
}

std::string encode_mark(LogMark mark) {
  std::string value;
  const bool has_term = mark.term != Term(1);
  MarkOnDisk disk{};
  disk.version = has_term ? 2 : 1;
  disk.index = mark.index.value;
  append(value, disk);
  if (has_term) append(value, Le64(mark.term.value));
  seal(value);
  return value;
}

Result<LogMark> decode_mark(std::string_view value) {
  TRY(const auto disk, open<MarkOnDisk>(value));
  LogMark mark{.index = Index(disk.index)};
  if (disk.version == 1) return mark;
  if (value.size() != sizeof disk + sizeof(Le64))
    return Error(Errc::corrupt, "a group record in the metadata store is too short");
  mark.term = Term(load<Le64>(bytes_of(value).subspan(sizeof disk)));
  return mark;
}

std::string encode_group_state(std::string_view state) {
  std::string value;
  GroupStateOnDisk disk{};
  disk.version = GroupStateOnDisk::kVersion;
  append(value, disk);
  value += state;
  seal(value);
  return value;
}

Result<std::string> decode_group_state(std::string_view value) {
  TRY(const auto disk, open<GroupStateOnDisk>(value));
  return std::string(value.substr(sizeof disk));
}

std::string encode_index_record(std::string_view body) {
  static_assert(offsetof(IndexRecordOnDisk, crc) == kCrcOffset);
  std::string value;
  IndexRecordOnDisk disk{};
  disk.version = IndexRecordOnDisk::kVersion;
  append(value, disk);
  value += body;
  seal(value);
  return value;
}

Result<std::string_view> decode_index_record(std::string_view value) {
  TRY(const auto disk, open<IndexRecordOnDisk>(value));
  return value.substr(sizeof disk);
}

std::string encode_identity(const StoreIdentity& identity) {
  std::string value;
  IdentityOnDisk disk{};
  disk.version = identity.has_deltas ? 3 : identity.shares_units ? 2 : 1;
  disk.device = identity.device;
  disk.shard = identity.shard;
  disk.checkpoint = identity.checkpoint;
  append(value, disk);
  seal(value);
  return value;
}

Result<StoreIdentity> decode_identity(std::string_view value) {
  TRY(const auto disk, open<IdentityOnDisk>(value));
  return StoreIdentity{.device = disk.device,
                       .shard = disk.shard,
                       .checkpoint = disk.checkpoint,
                       .shares_units = disk.version > 1,
                       .has_deltas = disk.version > 2};
}

std::string encode_split(SplitRecord split) {
  std::string value;
  SplitOnDisk disk{};
  disk.version = SplitOnDisk::kVersion;
  disk.parent = split.parent.value;
  disk.first_hash = split.first_hash;
  append(value, disk);
  seal(value);
  return value;
}

Result<SplitRecord> decode_split(std::string_view value) {
  TRY(const auto disk, open<SplitOnDisk>(value));
  return SplitRecord{.parent = GroupId(disk.parent), .first_hash = disk.first_hash};
}

std::string encode_chunk_count(ChunkCount count) {
  std::string value;
  ChunkCountOnDisk disk{};
  disk.version = count.has_index ? 2 : 1;
  disk.checkpoint = count.checkpoint;
  disk.chunks = count.chunks;
  append(value, disk);
  seal(value);
  return value;
}

Result<ChunkCount> decode_chunk_count(std::string_view value) {
  TRY(const auto disk, open<ChunkCountOnDisk>(value));
  return ChunkCount{.checkpoint = disk.checkpoint, .chunks = disk.chunks, .has_index = disk.version > 1};
}

Result<bool> check_chunk_count(const std::optional<std::string>& stored, uint64_t checkpoint, uint64_t found) {
  if (!stored) return false;
  TRY(const ChunkCount count, decode_chunk_count(*stored));
  if (count.checkpoint != checkpoint) return false;
  if (count.chunks == found) return true;
  return Error(Errc::corrupt,
               fmt::format("the metadata store returned {} chunk maps, but its checkpoint counts {}. Nothing was "
                           "changed, because new writes could overwrite the missing chunks. Check the disk of the data "
                           "directory and restart; if the error persists, replace the device",
                           found, count.chunks));
}

}  // namespace cairn::engine
