// The states that a version has had in this bucket. They tell an outdated copy at the remote, which may be overwritten,
// from one that was edited elsewhere.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "object/records.h"

namespace cairn::object {

inline constexpr size_t kRememberedStates = 16;

struct EditState {
  int64_t modified_unix_s = 0;
  int64_t retained_until_unix_s = 0;
  uint32_t edits = 0;        // Invariant: no copy that this bucket has sent in this state has more.
  uint32_t details_crc = 0;  // of the attributes other than tags and locks
  uint32_t tags_crc = 0;
  uint16_t is_compliance = 0;
  uint16_t is_held = 0;

  static EditState of(const Attributes& attributes);
  bool operator==(const EditState&) const = default;
};

// The oldest first; the last is the current one. With more than kRememberedStates, earlier ones may have been dropped.
std::vector<EditState> edit_history(const ObjectInfo& info);
void remember_state(ObjectRecord& record);
// Whether it is the bucket's own, and has been sent or pulled.
bool may_have_copies(const ObjectRecord& record);

}  // namespace cairn::object
