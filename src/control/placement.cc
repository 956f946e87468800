#include "control/placement.h"

#include "base/assert.h"

namespace cairn::control {
namespace {

struct IdWithGroup {
  static constexpr uint64_t kMarker = 0xca12'6b65'7973;

  Be<7> random{};
  Be<6> marker{};
  Be<3> group{};
};
static_assert(kMaxGroups <= 1 << 24);

// The hash, scaled: no modulo bias to speak of and no division.
engine::GroupId scale(uint64_t hash, uint32_t groups) {
  ASSERT(groups > 0);
  return engine::GroupId(static_cast<uint32_t>(hash * groups >> 32));
}

}  // namespace

engine::GroupId group_of(const Id128& id, uint32_t groups) { return scale(engine::placement_hash(id), groups); }

engine::GroupId group_of_chunk(const engine::ChunkId& chunk, uint32_t groups) {
  return scale(engine::chunk_hash(chunk), groups);
}

Id128 id_naming_group(engine::GroupId group, Id128 random) {
  auto id = std::bit_cast<IdWithGroup>(random);
  id.marker = IdWithGroup::kMarker;
  id.group = group.value;
  return std::bit_cast<Id128>(id);
}

std::optional<engine::GroupId> group_named_by(const Id128& id) {
  const auto fields = std::bit_cast<IdWithGroup>(id);
  if (fields.marker != IdWithGroup::kMarker) return std::nullopt;
  return engine::GroupId(static_cast<uint32_t>(fields.group));
}

}  // namespace cairn::control
