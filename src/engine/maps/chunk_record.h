// What the engine keeps in the store. Values are little-endian, versioned, and carry a CRC32C; keys sort as the things
// do.
//
//   00 'c' chunk(16)      a chunk's map
//   00 'c' chunk(16) 'd'  its delta: the slots that have changed since then
//   00 'd'                the pages that are known to be damaged (damage_record.h)
//   00 'e' group(4, BE)   of a group with a state: an index that was applied when pages were last written home
//   00 'g' group(4, BE)   the group's last index whose effects on chunks are in the map records
//   00 'i' ...            the chunk index and the reference counts (stored_index.h)
//   00 'k' group(4, BE)   the group's last index whose effects on keys are in the store
//   00 'n'                how many maps and deltas the store holds
//   00 'p'                how far the scrub is (scrub_mark.h)
//   00 'r' group(4, BE)   what the group remembers besides its log (EntryKind::group_state)
//   00 's'                whose store this is, and the last checkpoint it has
//   00 'x' group(4, BE)   the split that made the group (splits.h)
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/endian.h"
#include "base/status.h"
#include "engine/maps/chunk_map.h"
#include "engine/types.h"

namespace cairn::engine {

struct ChunkRecordOnDisk {
  // 2 if a slot has several units, 3 with fingerprints. An older release refuses what it doesn't know.
  static constexpr uint16_t kVersion = 3;
  Le16 version;
  Le16 slot_count;
  Le32 crc;  // of the whole value, this field as zero
  Le32 group;
  Le32 size;
  Le64 last_change;
};
static_assert(sizeof(ChunkRecordOnDisk) == 24);

// Followed by Le32 crc[popcount(present)] and Le32 fingerprint[popcount(fingerprinted)], lowest page first. A slot
// whose pages lie in several units has one of these for each of them: the first is its own, the others are inherited.
struct SlotOnDisk {
  uint8_t index;
  uint8_t reserved;
  Le16 present;
  Le16 lost;
  Le16 fingerprinted;
  Le32 unit;
};
static_assert(sizeof(SlotOnDisk) == 12);

// Followed by a chunk record that has only those slots, and whose other fields replace the map's.
struct ChunkDeltaOnDisk {
  static constexpr uint16_t kVersion = 1;
  Le16 version;
  Le16 reserved;
  Le32 crc;
  Le64 slots;  // SlotMask
};
static_assert(sizeof(ChunkDeltaOnDisk) == 16);

struct MarkOnDisk {
  // 2: followed by the entry's term (Le64), unless that is 1, as it always is in groups of one replica.
  static constexpr uint16_t kVersion = 2;
  Le16 version;
  Le16 reserved;
  Le32 crc;
  Le64 index;
};
static_assert(sizeof(MarkOnDisk) == 16);

// Followed by the state's bytes.
struct GroupStateOnDisk {
  static constexpr uint16_t kVersion = 1;
  Le16 version;
  Le16 reserved;
  Le32 crc;
};
static_assert(sizeof(GroupStateOnDisk) == 8);

struct IdentityOnDisk {
  // 2 when units are shared: to an older release that would be damage. 3 when maps have deltas.
  static constexpr uint16_t kVersion = 3;
  Le16 version;
  Le16 reserved;
  Le32 crc;
  Id128 device;
  Le32 shard;
  Le32 reserved2;
  Le64 checkpoint;
};
static_assert(sizeof(IdentityOnDisk) == 40);

// Followed by a page of the chunk index, a block of reference counts, or a group's extra references.
struct IndexRecordOnDisk {
  static constexpr uint16_t kVersion = 1;
  Le16 version;
  Le16 reserved;
  Le32 crc;
};
static_assert(sizeof(IndexRecordOnDisk) == 8);

struct ChunkCountOnDisk {
  // 2 when the store has a valid index, which an older release would not keep up to date.
  static constexpr uint16_t kVersion = 2;
  Le16 version;
  Le16 reserved;
  Le32 crc;
  Le64 checkpoint;
  Le64 chunks;
};
static_assert(sizeof(ChunkCountOnDisk) == 24);

struct SplitOnDisk {
  static constexpr uint16_t kVersion = 1;
  Le16 version;
  Le16 reserved;
  Le32 crc;
  Le32 parent;
  Le32 first_hash;
};
static_assert(sizeof(SplitOnDisk) == 16);

enum class KeySpace : char {
  chunk = 'c',
  damage = 'd',
  effective_mark = 'e',
  group_mark = 'g',
  index = 'i',
  kv_mark = 'k',
  chunk_count = 'n',
  scrub = 'p',
  group_state = 'r',
  identity = 's',
  signature = 'v',
  split = 'x'
};
std::string key_prefix(KeySpace space);
std::string chunk_key(ChunkId chunk);
std::string delta_key(ChunkId chunk);
std::string mark_key(KeySpace space, GroupId group);
// Nothing when it is no such key.
std::optional<ChunkId> parse_chunk_key(std::string_view key);
std::optional<ChunkId> parse_delta_key(std::string_view key);
std::optional<GroupId> parse_mark_key(KeySpace space, std::string_view key);

std::string encode_chunk(const Chunk& chunk);
// Errors (all decoders): corrupt, unsupported (a newer version).
Result<Chunk> decode_chunk(std::string_view value, uint32_t unit_count);

std::string encode_delta(const Chunk& chunk, SlotMask slots);
Result<SlotMask> slots_of_delta(std::string_view value);
Result<void> apply_delta(Chunk& chunk, std::string_view value, uint32_t unit_count);

// An entry of a group's log.
struct LogMark {
  Index index;
  Term term{1};
};
std::string encode_mark(LogMark mark);
Result<LogMark> decode_mark(std::string_view value);

std::string encode_group_state(std::string_view state);
Result<std::string> decode_group_state(std::string_view value);

std::string encode_index_record(std::string_view body);
// The result points into `value`.
Result<std::string_view> decode_index_record(std::string_view value);

struct SplitRecord {
  GroupId parent;
  uint32_t first_hash = 0;
};
std::string encode_split(SplitRecord split);
Result<SplitRecord> decode_split(std::string_view value);

struct StoreIdentity {
  Id128 device;
  uint32_t shard = 0;
  uint64_t checkpoint = 0;
  bool shares_units = false;  // some slots name the same unit
  bool has_deltas = false;
};
std::string encode_identity(const StoreIdentity& identity);
Result<StoreIdentity> decode_identity(std::string_view value);

// Part of every write of chunk records, so it is also right after a checkpoint that was cut off.
struct ChunkCount {
  // The store's last complete checkpoint. A release that keeps no count moves the identity's on, and not this one.
  uint64_t checkpoint = 0;
  uint64_t chunks = 0;
  bool has_index = false;
};
std::string encode_chunk_count(ChunkCount count);
Result<ChunkCount> decode_chunk_count(std::string_view value);
// Compares the chunk records that a scan has found with `stored`, the value of KeySpace::chunk_count. False: the store
// has no count for its `checkpoint`. Errors: corrupt (they differ), the decoder's.
Result<bool> check_chunk_count(const std::optional<std::string>& stored, uint64_t checkpoint, uint64_t found);

}  // namespace cairn::engine
