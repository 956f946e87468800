#include "engine/space/space_walk.h"

#include <fmt/format.h>

#include <map>
#include <vector>

namespace cairn::engine {
namespace {

Error wrong(std::string what) { return {Errc::corrupt, std::move(what)}; }

// The invariants of UnitSlot and Inherited.
Result<void> check_chunk(ChunkId id, const Chunk& chunk) {
  std::vector<uint16_t> inherited(chunk.slots.size());
  for (const Inherited& one : chunk.slots.inherited()) {
    const UnitSlot* slot = chunk.find_slot(one.slot);
    const bool fits = slot != nullptr && slot->mapped() && one.unit != slot->unit && one.pages != 0 &&
                      (one.pages & ~slot->present) == 0 && (one.pages & inherited[one.slot]) == 0;
    if (!fits) return wrong(fmt::format("chunk {}: slot {} has invalid inherited pages", id.to_string(), one.slot));
    inherited[one.slot] |= one.pages;
  }
  for (size_t i = 0; i < chunk.slots.size(); ++i) {
    const UnitSlot& slot = chunk.slots[i];
    const bool fits = (slot.present & slot.lost) == 0 && slot.mapped() == ((slot.present | slot.lost) != 0);
    if (!fits) return wrong(fmt::format("chunk {}: slot {} is invalid", id.to_string(), i));
    if (slot.mapped() && slot.lost == 0 && slot.present == inherited[i]) {
      return wrong(fmt::format("chunk {}: slot {} owns a unit but stores no page in it", id.to_string(), i));
    }
  }
  return {};
}

}  // namespace

Result<void> walk_space(const ShardState& state) {
  const Space& space = state.space;
  std::vector<uint32_t> names(space.total());
  std::map<GroupId, uint64_t> of_groups;
  for (const auto& [id, chunk] : state.chunks.resident()) {
    TRY(check_chunk(id, chunk));
    uint64_t& of_group = of_groups[chunk.group];
    const auto count = [&](Unit unit) {
      if (names[unit.value]++ == 0) ++of_group;
    };
    for (const UnitSlot& slot : chunk.slots) {
      if (slot.mapped()) count(slot.unit);
    }
    for (const Inherited& one : chunk.slots.inherited()) count(one.unit);
  }
  for (const auto& [id, group] : state.groups) {
    if (group.used_units == of_groups[id]) continue;
    return wrong(fmt::format("group {} has {} units, not {}", id.value, of_groups[id], group.used_units));
  }
  uint64_t used = state.units_in_hand;
  uint64_t shared = 0;
  for (uint32_t i = 0; i < names.size(); ++i) {
    if (names[i] == 0) continue;
    ++used;
    if (names[i] > 1) ++shared;
    if (!space.in_use(Unit(i)) || space.names(Unit(i)) != names[i]) {
      return wrong(fmt::format("unit {} has {} references, not {}", i, names[i],
                               space.in_use(Unit(i)) ? space.names(Unit(i)) : 0));
    }
  }
  if (used != space.used() || shared != space.shared() ||
      space.capacity() != space.free() + used + space.pending() + space.freeing()) {
    return wrong(fmt::format("{} units are used ({} shared), not {} ({}); free {}, pending {}, freeing {}, of {}", used,
                             shared, space.used(), space.shared(), space.free(), space.pending(), space.freeing(),
                             space.total()));
  }
  return {};
}

}  // namespace cairn::engine
