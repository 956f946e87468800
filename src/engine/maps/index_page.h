// The entries of the chunk index, and the encoding of a page of them. A page has the same bytes in memory and in the
// metadata store; docs/internals/on-disk-format.md describes them.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "engine/geometry.h"
#include "engine/types.h"

namespace cairn::engine {

// Summarizes references to units. It is a sum, so the digests of all maps add up to the digest of the reference counts.
struct UnitDigest {
  uint64_t references = 0;
  uint16_t hash = 0;

  void add(Unit unit, uint32_t times = 1) {
    constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
    const uint64_t once = (unit.value + uint64_t{1}) * kGoldenRatio;
    references += times;
    hash = static_cast<uint16_t>(hash + ((once ^ once >> 32) * kGoldenRatio >> 48) * times);
  }
  void add(const UnitDigest& other) {
    references += other.references;
    hash = static_cast<uint16_t>(hash + other.hash);
  }
  static UnitDigest of(std::span<const Unit> units) {
    UnitDigest digest;
    for (const Unit unit : units) digest.add(unit);
    return digest;
  }
  bool operator==(const UnitDigest&) const = default;
};

// What is known of a stored chunk without reading its map.
struct IndexEntry {
  ChunkId id{};
  GroupId group{};  // may predate a split
  uint32_t size = 0;
  Index last_change{};
  UnitDigest units{};
  bool is_scattered = false;  // some slot has pages in several units
  bool has_delta = false;

  bool operator==(const IndexEntry&) const = default;
};

inline constexpr size_t kMaxIndexPageEntries = 64;

// `entries` ascend by id.
std::string encode_index_page(std::span<const IndexEntry> entries);
// Appends the entries of the page that begins with chunk `first`. Returns false if the page is malformed.
[[nodiscard]] bool decode_index_page(ChunkId first, std::string_view page, std::vector<IndexEntry>& out);
// The same, but faster, for a page that is known to be valid.
void decode_valid_index_page(ChunkId first, std::string_view page, std::vector<IndexEntry>& out);
// Appends the entries of a valid page that name one of `groups`. Returns the number of all its entries.
size_t filter_index_page(ChunkId first, std::string_view page, std::span<const GroupId> groups,
                         std::vector<IndexEntry>& out);

}  // namespace cairn::engine
