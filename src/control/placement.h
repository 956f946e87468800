// Placement: which group holds what. The answers are part of the format: a chunk or key written under one group is
// never looked for in another.
#pragma once

#include <bit>
#include <cstdint>
#include <optional>

#include "base/big_endian.h"
#include "base/id.h"
#include "engine/placement_hash.h"
#include "engine/types.h"

namespace cairn::control {

// Group 0 also holds cluster-wide state: bucket names, access keys.
inline constexpr engine::GroupId kSystemGroup{0};
inline constexpr uint32_t kDefaultGroups = 16;
inline constexpr uint32_t kMaxGroups = 262'144;

// The index of a pool in the cluster map.
using PoolId = Strong<uint8_t, struct PoolTag>;
inline constexpr PoolId kDefaultPool{0};
inline constexpr uint32_t kMaxPools = 0x100 - engine::kFirstVersionedTag;

// Uniform in [0, groups), for identifiers that are random and for ones that count.
engine::GroupId group_of(const Id128& id, uint32_t groups);

// The id of a chunk that has versions. They share what they have in common, and must be in one group for that: so the
// version doesn't count when the group is chosen.
struct VersionedChunk {
  // Ids of objects begin with a session's number, from 1.
  static constexpr uint8_t kTag = 0xff;

  uint8_t tag = kTag;
  Be<7> family{};
  Be32 version{};  // from 1
  Be32 number{};

  static constexpr uint8_t tag_of(PoolId pool) { return static_cast<uint8_t>(kTag - pool.value); }
  static constexpr bool is(const engine::ChunkId& id) { return id.bytes[0] >= engine::kFirstVersionedTag; }
  static VersionedChunk of(const engine::ChunkId& id) { return std::bit_cast<VersionedChunk>(id); }
  engine::ChunkId id() const { return std::bit_cast<engine::ChunkId>(*this); }
};
static_assert(sizeof(VersionedChunk) == sizeof(engine::ChunkId));

engine::GroupId group_of_chunk(const engine::ChunkId& chunk, uint32_t groups);

// A chunk's id names its pool: a versioned chunk's by its tag, and an object's in this byte, the highest of its
// counter.
inline constexpr size_t kObjectPoolByte = 4;
constexpr PoolId pool_of(const engine::ChunkId& chunk) {
  return PoolId(VersionedChunk::is(chunk) ? static_cast<uint8_t>(VersionedChunk::kTag - chunk.bytes[0])
                                          : chunk.bytes[kObjectPoolByte]);
}

// The id of a bucket or file system can name the group that holds its keys, so that no split moves them. It keeps 56
// bits of `random`. An id that is all random looks like one with a probability of 2^-48.
Id128 id_naming_group(engine::GroupId group, Id128 random);
std::optional<engine::GroupId> group_named_by(const Id128& id);

}  // namespace cairn::control
