// What a group's leader has measured: the load of its clients, and which windows have its load and its bytes.
#pragma once

#include <cstdint>
#include <vector>

#include "base/time.h"
#include "engine/placement_hash.h"

namespace cairn::control {

// A load is a smoothed rate, in small reads per second. Below this one, nothing is split or copied because of load.
inline constexpr uint64_t kBusyLoad = 4000;
// Below this load, a change of leader disturbs nobody.
inline constexpr uint64_t kIdleLoad = 100;

struct WindowUsage {
  engine::Window window = 0;
  uint64_t bytes = 0;  // an estimate, unless the group lies within the window
  uint64_t load = 0;
  uint64_t shared_load = 0;  // the part of `load` that is not from the window's busiest volume

  bool operator==(const WindowUsage&) const = default;
};

struct GroupUsage {
  static constexpr size_t kMaxWindows = 16;

  uint64_t load = 0;
  Duration measured_for{};             // since the last split or change of leader
  uint64_t narrow_bytes = 0;           // of all windows
  bool counting = false;               // the bytes are not known yet
  std::vector<WindowUsage> windows{};  // the largest and busiest ones, ascending

  // The load has lasted long enough to act on it. This also keeps a group in place after each change.
  bool is_steady() const { return measured_for >= seconds(120); }
  // The load is good enough to count it for its node.
  bool is_known() const { return measured_for >= seconds(10); }
  bool operator==(const GroupUsage&) const = default;
};

}  // namespace cairn::control
