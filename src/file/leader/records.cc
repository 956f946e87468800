#include "file/leader/records.h"

#include <algorithm>
#include <bit>

#include "engine/geometry.h"

namespace cairn::file {

const SessionRecord* Settings::find_session(Id128 id) const {
  const auto found = std::ranges::find(sessions, id, &SessionRecord::id);
  return found == sessions.end() ? nullptr : &*found;
}

bool Settings::has_snapshot_between(uint32_t written_in, uint32_t replaced_in) const {
  const auto first = std::ranges::lower_bound(config.snapshots, written_in, {}, &Snapshot::number);
  return first != config.snapshots.end() && first->number < replaced_in;
}

uint64_t Mapping::allocated() const {
  if (is_inline()) return engine::round_up(data.size(), 512);
  return static_cast<uint64_t>(std::popcount(units)) * engine::kUnitBytes;
}

Result<uint32_t> epoch_of_record(std::string_view bytes) {
  constexpr size_t kTypeAt = offsetof(control::SealHeader, type);
  const uint8_t type = bytes.size() > kTypeAt ? static_cast<uint8_t>(bytes[kTypeAt]) : uint8_t{0};
  TRY(const std::string_view content, control::unseal(type, kFileRecordVersion, "file system record", bytes));
  return Decoder(content).read<uint32_t>();
}

}  // namespace cairn::file
