#include "object/replication/checks/edit_history.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <string>
#include <type_traits>

#include "base/crc32c.h"
#include "object/replication/version_origin.h"

namespace cairn::object {

static_assert(sizeof(EditState) == 32 && std::has_unique_object_representations_v<EditState>);
static_assert(std::endian::native == std::endian::little);

EditState EditState::of(const Attributes& attributes) {
  ObjectInfo bare;
  bare.attributes = attributes;
  const std::string details = VersionOrigin::of(bare, false).details;
  std::string tags;
  for (const auto& [name, value] : attributes.tags) tags.append(name).append(1, '\0').append(value).append(1, '\0');
  return {.retained_until_unix_s = attributes.retention.until_unix_ns / seconds(1).ns,
          .details_crc = crc32c(details.data(), details.size()),
          .tags_crc = crc32c(tags.data(), tags.size()),
          .is_compliance = static_cast<uint16_t>(attributes.retention.mode == LockMode::compliance),
          .is_held = static_cast<uint16_t>(attributes.legal_hold == true)};
}

std::vector<EditState> edit_history(const ObjectInfo& info) {
  const std::string& stored = info.replication.earlier_states;
  std::vector<EditState> states(stored.size() / sizeof(EditState));
  const size_t bytes = states.size() * sizeof(EditState);
  if (bytes > 0) std::memcpy(static_cast<void*>(states.data()), stored.data(), bytes);  // cairn-allow(memcpy): a record
  states.push_back(EditState::of(info.attributes));
  states.back().modified_unix_s = info.modified_unix_ns / seconds(1).ns;
  states.back().edits = info.replication.edits;
  return states;
}

void remember_state(ObjectRecord& record) {
  ASSERT(record.replication.state != ReplicationState::replica);
  if (record.delete_marker) return;
  std::vector<EditState> states = edit_history(record.to_info(""));
  const EditState current = states.back();
  std::erase_if(states, [&](EditState state) {
    state.edits = current.edits;
    return state == current;
  });
  states.push_back(current);
  if (states.size() > kRememberedStates) {
    // Edits of tags and locks go first, because a copy with a lower count than the oldest state's passes unchecked.
    const auto same_details = [](const EditState& one, const EditState& next) {
      return one.details_crc == next.details_crc && one.modified_unix_s == next.modified_unix_s;
    };
    const auto repeated = std::adjacent_find(states.begin() + 1, states.end(), same_details);
    states.erase(repeated != states.end() ? repeated : states.begin());
  }
  record.replication.earlier_states.assign(reinterpret_cast<const char*>(states.data()),
                                           states.size() * sizeof(EditState));
}

bool may_have_copies(const ObjectRecord& record) {
  if (record.replication.state == ReplicationState::none) return !record.replication.earlier_states.empty();
  return record.replication.state != ReplicationState::replica;
}

}  // namespace cairn::object
