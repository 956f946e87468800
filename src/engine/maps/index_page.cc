#include "engine/maps/index_page.h"

#include <algorithm>
#include <array>
#include <bit>

#include "base/assert.h"

namespace cairn::engine {
namespace {

constexpr uint32_t kEntryScattered = 1;
constexpr uint32_t kEntryHasDelta = 2;
constexpr uint32_t kEntryHasSize = 4;
constexpr uint32_t kEntryHasReferences = 8;
constexpr uint32_t kEntryFlagBits = 4;
constexpr size_t kMaxIndexEntryBytes = 3 + 16 + 5 + 10 + 5 + 10 + 2;

char* put_varint(char* out, uint64_t value) {
  for (; value >= 0x80; value >>= 7) *out++ = static_cast<char>(value | 0x80);
  *out++ = static_cast<char>(value);
  return out;
}

uint64_t take_valid_varint(const uint8_t*& at) {
  uint64_t value = *at & 0x7f;
  for (uint32_t shift = 7; *at++ >= 0x80; shift += 7) value |= (*at & uint64_t{0x7f}) << shift;
  return value;
}

// Pages in memory are valid, so this checks nothing again. Returns the number of all entries.
size_t append_wanted_entries(ChunkId first, std::string_view page, std::vector<IndexEntry>& out, auto is_wanted) {
  const auto* at = reinterpret_cast<const uint8_t*>(page.data());
  const uint8_t* const end = at + page.size();
  IndexEntry entry{.id = first};
  size_t count = 0;
  for (; at < end; at += sizeof entry.units.hash, ++count) {
    const uint64_t head = take_valid_varint(at);
    for (uint64_t changed = head >> kEntryFlagBits; changed != 0; changed &= changed - 1) {
      entry.id.bytes[static_cast<size_t>(15 - std::countr_zero(changed))] = *at++;
    }
    entry.group.value = static_cast<uint32_t>(take_valid_varint(at));
    const uint8_t* last_change = at;
    (void)take_valid_varint(at);
    if ((head & kEntryHasSize) != 0) entry.size = static_cast<uint32_t>(take_valid_varint(at));
    if ((head & kEntryHasReferences) != 0) entry.units.references = take_valid_varint(at);
    if (!is_wanted(entry.group)) continue;
    entry.last_change.value = take_valid_varint(last_change);
    entry.is_scattered = (head & kEntryScattered) != 0;
    entry.has_delta = (head & kEntryHasDelta) != 0;
    entry.units.hash = static_cast<uint16_t>(at[0] | at[1] << 8);
    out.push_back(entry);
  }
  ASSERT(at == end);
  return count;
}

class IndexPageReader {
 public:
  explicit IndexPageReader(std::string_view page) : at_(page.data()), end_(page.data() + page.size()) {}

  bool at_end() const { return at_ == end_; }
  bool failed() const { return failed_; }
  uint8_t byte() {
    if (at_ != end_) return static_cast<uint8_t>(*at_++);
    failed_ = true;
    return 0;
  }
  // Never returns more than `max`.
  uint64_t varint(uint64_t max) {
    uint64_t value = 0;
    for (uint32_t shift = 0; shift < 64; shift += 7) {
      const uint64_t next = byte();
      value |= (next & 0x7f) << shift;
      if (value > max) break;
      if (next < 0x80) return value;
    }
    failed_ = true;
    return 0;
  }

 private:
  const char* at_;
  const char* end_;
  bool failed_ = false;
};

}  // namespace

std::string encode_index_page(std::span<const IndexEntry> entries) {
  ASSERT(!entries.empty() && entries.size() <= kMaxIndexPageEntries);
  std::array<char, kMaxIndexPageEntries * kMaxIndexEntryBytes> page;
  char* out = page.data();
  IndexEntry previous{.id = entries.front().id};
  for (const IndexEntry& entry : entries) {
    const uint8_t* id = entry.id.bytes.data();
    const uint8_t* previous_id = previous.id.bytes.data();
    uint32_t changed = 0;  // Bit 0 is the id's last byte, which changes most often.
    for (size_t i = 0; i < sizeof(ChunkId); ++i) changed = changed << 1 | (id[i] != previous_id[i] ? 1 : 0);
    const uint32_t flags = (entry.is_scattered ? kEntryScattered : 0) | (entry.has_delta ? kEntryHasDelta : 0) |
                           (entry.size != previous.size ? kEntryHasSize : 0) |
                           (entry.units.references != previous.units.references ? kEntryHasReferences : 0);
    out = put_varint(out, changed << kEntryFlagBits | flags);
    for (; changed != 0; changed &= changed - 1) *out++ = static_cast<char>(id[15 - std::countr_zero(changed)]);
    out = put_varint(out, entry.group.value);
    out = put_varint(out, entry.last_change.value);
    if ((flags & kEntryHasSize) != 0) out = put_varint(out, entry.size);
    if ((flags & kEntryHasReferences) != 0) out = put_varint(out, entry.units.references);
    *out++ = static_cast<char>(entry.units.hash);
    *out++ = static_cast<char>(entry.units.hash >> 8);
    previous = entry;
  }
  return {page.data(), out};
}

bool decode_index_page(ChunkId first, std::string_view page, std::vector<IndexEntry>& out) {
  IndexPageReader reader(page);
  IndexEntry entry{.id = first};
  for (size_t count = 0; count < kMaxIndexPageEntries; ++count) {
    const ChunkId previous = entry.id;
    const uint64_t head = reader.varint((uint64_t{1} << (sizeof(ChunkId) + kEntryFlagBits)) - 1);
    for (uint64_t changed = head >> kEntryFlagBits; changed != 0; changed &= changed - 1) {
      entry.id.bytes[static_cast<size_t>(15 - std::countr_zero(changed))] = reader.byte();
    }
    entry.is_scattered = (head & kEntryScattered) != 0;
    entry.has_delta = (head & kEntryHasDelta) != 0;
    entry.group.value = static_cast<uint32_t>(reader.varint(UINT32_MAX));
    entry.last_change.value = reader.varint(UINT64_MAX);
    if ((head & kEntryHasSize) != 0) entry.size = static_cast<uint32_t>(reader.varint(kChunkBytes));
    if ((head & kEntryHasReferences) != 0) entry.units.references = reader.varint(UINT16_MAX);
    const uint32_t low = reader.byte();
    entry.units.hash = static_cast<uint16_t>(low | uint32_t{reader.byte()} << 8);
    const bool is_in_order = count == 0 ? entry.id == first : previous < entry.id;
    if (reader.failed() || !is_in_order) return false;
    out.push_back(entry);
    if (reader.at_end()) return true;
  }
  return false;
}

void decode_valid_index_page(ChunkId first, std::string_view page, std::vector<IndexEntry>& out) {
  append_wanted_entries(first, page, out, [](GroupId) { return true; });
}

size_t filter_index_page(ChunkId first, std::string_view page, std::span<const GroupId> groups,
                         std::vector<IndexEntry>& out) {
  uint64_t group_bits = 0;
  for (const GroupId group : groups) group_bits |= uint64_t{1} << group.value % 64;
  return append_wanted_entries(first, page, out, [&](GroupId group) {
    return (group_bits >> group.value % 64 & 1) != 0 && std::ranges::count(groups, group) > 0;
  });
}

}  // namespace cairn::engine
