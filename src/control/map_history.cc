#include "control/map_history.h"

#include <utility>

namespace cairn::control {

std::string encode_inline(const ClusterMap& map) {
  // No entry is shorter. Encoding a large map only to measure it would hold up the reactor.
  constexpr size_t kLeastEntryBytes = 32;
  if ((map.groups.size() + map.devices.size()) * kLeastEntryBytes > kMaxInlineMapBytes) return {};
  std::string bytes = map.encode();
  return bytes.size() <= kMaxInlineMapBytes ? std::move(bytes) : std::string();
}

void MapHistory::record(const ClusterMap& before, const ClusterMap& after) {
  checksum_.reset();
  whole_.reset();
  delta_since_.reset();
  // Epoch 0 stands for no map, and whoever has none needs a whole one.
  if (before.epoch == 0 || after.epoch == before.epoch) return;
  steps_.push_back({.from = before.epoch, .to = after.epoch, .changes = MapChanges::between(before, after)});
  entries_ += steps_.back().changes.size();
  while (steps_.size() > kMaxSteps || entries_ > kMaxEntries) {
    entries_ -= steps_.front().changes.size();
    steps_.pop_front();
  }
}

const std::string& MapHistory::update_for(const ClusterMap& map, uint64_t epoch) {
  if (reaches(epoch) && std::exchange(delta_since_, epoch) != epoch) {
    MapChanges changes;
    for (const Step& step : steps_) {
      if (step.to > epoch) changes.merge(step.changes);
    }
    if (!checksum_) checksum_ = checksum_of(map);
    delta_ = encode_delta(map, *checksum_, changes, epoch);
  }
  if (reaches(epoch) && delta_.size() <= kMaxInlineMapBytes) return delta_;
  if (!whole_) whole_ = encode_inline(map);
  return *whole_;
}

}  // namespace cairn::control
