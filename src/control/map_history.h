// MapHistory: what the recent epochs of a map have changed, so that a receiver gets no more than it lacks.
#pragma once

#include <cstdint>
#include <deque>
#include <optional>
#include <string>

#include "control/map_delta.h"

namespace cairn::control {

// What is larger goes in pieces (replica/map_transfer.h).
inline constexpr size_t kMaxInlineMapBytes = size_t{512} << 10;

// The whole map for one message; empty if it is too large.
std::string encode_inline(const ClusterMap& map);

class MapHistory {
 public:
  static constexpr size_t kMaxSteps = 256;
  static constexpr size_t kMaxEntries = 4096;  // in all steps; their delta is about as large as a message may be

  // For each map that its owner takes. The calls below get the last `after`.
  void record(const ClusterMap& before, const ClusterMap& after);
  bool reaches(uint64_t epoch) const { return !steps_.empty() && steps_.front().from <= epoch; }
  // For apply_update() by a receiver that has `epoch`: a delta, else encode_inline().
  const std::string& update_for(const ClusterMap& map, uint64_t epoch);

 private:
  struct Step {
    uint64_t from = 0;
    uint64_t to = 0;
    MapChanges changes;
  };

  std::deque<Step> steps_;  // Invariant: each begins where the one before ends
  size_t entries_ = 0;
  // Of the last map. After a change, most receivers ask for the same.
  std::optional<uint32_t> checksum_;
  std::optional<std::string> whole_;
  std::optional<uint64_t> delta_since_;
  std::string delta_;
};

}  // namespace cairn::control
