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

// Seals the record that extends from `start` to the end of the value.
void seal(std::string& value, size_t start = 0) {
  const Le32 crc(crc_without_field(bytes_of(value).subspan(start), kCrcOffset));
  value.replace(start + kCrcOffset, sizeof crc, reinterpret_cast<const char*>(&crc), sizeof crc);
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

}  // namespace

std::string key_prefix(KeySpace space) { return {kEngineKeyByte, static_cast<char>(space)}; }

std::string chunk_key(ChunkId chunk) {
  std::string key = key_prefix(KeySpace::chunk);
  append(key, chunk);
  return key;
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
void append_slot(std::string& value, size_t index, const UnitSlot& slot, Unit unit, uint16_t pages, uint16_t lost,
                 uint16_t fingerprinted) {
  SlotOnDisk disk{};
  disk.index = static_cast<uint8_t>(index);
  disk.present = pages;
  disk.lost = lost;
  disk.fingerprinted = static_cast<uint16_t>(fingerprinted & pages);
  disk.unit = unit.value;
  append(value, disk);
  std::array<Le32, kPagesPerUnit> crcs;
  size_t count = 0;
  for (uint32_t left = pages; left != 0; left &= left - 1) crcs[count++] = slot.crc[std::countr_zero(left)];
  value.append(reinterpret_cast<const char*>(crcs.data()), count * sizeof(Le32));
  for (uint32_t left = disk.fingerprinted; left != 0; left &= left - 1)
    append(value, Le32(slot.fingerprints[std::countr_zero(left)]));
}

std::string encode_after(std::string_view header, const Chunk& chunk, SlotMask wanted) {
  if (chunk.slots.size() < kUnitsPerChunk) wanted &= (SlotMask{1} << chunk.slots.size()) - 1;
  SlotMask mapped = 0;
  for (; wanted != 0; wanted &= wanted - 1) {
    const int index = std::countr_zero(wanted);
    mapped |= SlotMask{chunk.slots[index].mapped()} << index;
  }
  const auto fingerprinted = [](const UnitSlot& slot) {
    return static_cast<uint16_t>(slot.fingerprints.pages() & slot.present);
  };
  size_t pages = 0;
  size_t fingerprints = 0;
  for (SlotMask left = mapped; left != 0; left &= left - 1) {
    const UnitSlot& slot = chunk.slots[std::countr_zero(left)];
    pages += std::popcount(slot.present);
    fingerprints += std::popcount(fingerprinted(slot));
  }
  size_t units = std::popcount(mapped);
  for (const Inherited& one : chunk.slots.inherited()) units += mapped >> one.slot & 1;

  ChunkRecordOnDisk disk{};
  disk.version = chunk.slots.inherited().empty() ? 1 : 2;
  if (fingerprints > 0) disk.version = 3;
  disk.slot_count = static_cast<uint16_t>(units);
  disk.group = chunk.group.value;
  disk.size = chunk.size;
  disk.last_change = chunk.last_change.value;
  std::string value;
  value.reserve(header.size() + sizeof disk + units * sizeof(SlotOnDisk) + (pages + fingerprints) * sizeof(Le32));
  value += header;
  append(value, disk);
  for (; mapped != 0; mapped &= mapped - 1) {
    const uint32_t index = std::countr_zero(mapped);
    const UnitSlot& slot = chunk.slots[index];
    const auto own = static_cast<uint16_t>(slot.present & ~chunk.inherited_pages(index));
    append_slot(value, index, slot, slot.unit, own, slot.lost, fingerprinted(slot));
    for (const Inherited& one : chunk.slots.inherited()) {
      if (one.slot == index) append_slot(value, index, slot, one.unit, one.pages, 0, fingerprinted(slot));
    }
  }
  seal(value, header.size());
  return value;
}

size_t stored_bytes_of(const SlotOnDisk& disk) {
  return sizeof disk + (std::popcount(disk.present.get()) + std::popcount(disk.fingerprinted.get())) * sizeof(Le32);
}

// Returns the slots that follow a record's header, or nothing if they are malformed.
std::optional<SlotMask> check_slots(const ChunkRecordOnDisk& record, std::span<const std::byte> rest,
                                    uint32_t unit_count) {
  SlotMask slots = 0;
  uint32_t next_index = 0;
  uint32_t taken_pages = 0;  // of the current slot
  for (uint32_t i = 0; i < record.slot_count; ++i) {
    if (rest.size() < sizeof(SlotOnDisk)) return std::nullopt;
    const auto disk = load<SlotOnDisk>(rest);
    if (rest.size() < stored_bytes_of(disk) || disk.index < next_index || disk.index >= kUnitsPerChunk)
      return std::nullopt;
    const uint32_t pages = disk.present | disk.lost;
    if (disk.unit >= unit_count || (disk.present & disk.lost) != 0 || pages == 0) return std::nullopt;
    if ((disk.fingerprinted & ~disk.present) != 0) return std::nullopt;
    const bool is_inherited = (slots >> disk.index & 1) != 0;
    if (is_inherited && (disk.lost != 0 || (taken_pages & pages) != 0)) return std::nullopt;
    taken_pages = is_inherited ? taken_pages | pages : pages;
    slots |= SlotMask{1} << disk.index;
    next_index = disk.index + (record.version > 1 ? 0 : 1);
    rest = rest.subspan(stored_bytes_of(disk));
  }
  return rest.empty() ? std::optional(slots) : std::nullopt;
}

// The slots have passed check_slots(), and are holes in `body`. A slot's first unit is its own.
void add_slots(Slots::Body& body, std::span<const std::byte> rest) {
  while (!rest.empty()) {
    const auto disk = load<SlotOnDisk>(rest);
    rest = rest.subspan(sizeof disk);
    UnitSlot& slot = body.units[disk.index];
    if (slot.mapped()) {
      body.inherited.push_back({Unit(disk.unit), disk.present, disk.index});
    } else {
      slot.unit = Unit(disk.unit);
      slot.lost = disk.lost;
    }
    slot.present |= disk.present;
    for (uint32_t left = disk.present; left != 0; left &= left - 1) {
      slot.crc[std::countr_zero(left)] = load<Le32>(rest);
      rest = rest.subspan(sizeof(Le32));
    }
    for (uint32_t left = disk.fingerprinted; left != 0; left &= left - 1) {
      slot.fingerprints.set(std::countr_zero(left), load<Le32>(rest));
      body.has_fingerprints = true;
      rest = rest.subspan(sizeof(Le32));
    }
  }
}

// Replaces the chunk's fields and the slots in `replaced` with the record's. After an error the chunk is unchanged.
Result<void> decode_into(Chunk& chunk, std::string_view value, SlotMask replaced, uint32_t unit_count) {
  TRY(const auto disk, open<ChunkRecordOnDisk>(value));
  const auto rest = bytes_of(value).subspan(sizeof disk);
  const std::optional<SlotMask> slots = check_slots(disk, rest, unit_count);
  if (!slots || disk.size > kChunkBytes) return Error(Errc::corrupt, "a chunk map in the metadata store is invalid");
  if ((*slots & ~replaced) != 0) return Error(Errc::corrupt, "a chunk map's delta in the metadata store is invalid");
  chunk.group = GroupId(disk.group);
  chunk.size = disk.size;
  chunk.last_change = Index(disk.last_change);
  Slots::Body& body = chunk.slots.change();
  for (size_t index = 0; index < body.units.size(); ++index) {
    if ((replaced >> index & 1) != 0) body.units[index] = {};
  }
  std::erase_if(body.inherited, [replaced](const Inherited& one) { return (replaced >> one.slot & 1) != 0; });
  const size_t size = std::max<size_t>(body.units.size(), std::bit_width(*slots));
  body.units.reserve(size);
  body.units.resize(size);
  add_slots(body, rest);
  return {};
}

}  // namespace

std::string encode_chunk(const Chunk& chunk) { return encode_after({}, chunk, kAllSlots); }

Result<Chunk> decode_chunk(std::string_view value, uint32_t unit_count) {
  Chunk chunk;
  TRY(decode_into(chunk, value, kAllSlots, unit_count));
  return chunk;
}

std::string encode_delta(const Chunk& chunk, SlotMask slots) {
  static_assert(offsetof(ChunkDeltaOnDisk, crc) == kCrcOffset);
  ChunkDeltaOnDisk disk{};
  disk.version = ChunkDeltaOnDisk::kVersion;
  disk.slots = slots;
  std::string value = encode_after({reinterpret_cast<const char*>(&disk), sizeof disk}, chunk, slots);
  seal(value);
  return value;
}

Result<SlotMask> slots_of_delta(std::string_view value) {
  TRY(const auto disk, open<ChunkDeltaOnDisk>(value));
  return disk.slots.get();
}

Result<void> apply_delta(Chunk& chunk, std::string_view value, uint32_t unit_count) {
  TRY(const SlotMask slots, slots_of_delta(value));
  TRY(decode_into(chunk, value.substr(sizeof(ChunkDeltaOnDisk)), slots, unit_count));
  chunk.delta_slots = slots;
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
