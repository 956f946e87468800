// Ranges of a device, and a set of them in which adjacent ranges are merged.
#pragma once

#include <cstdint>
#include <map>
#include <span>
#include <vector>

namespace cairn::kv {

// Offsets and lengths of extents are multiples of this: the engine's allocation unit.
inline constexpr uint64_t kExtentUnitBytes = uint64_t{64} << 10;

constexpr uint64_t round_up_to_units(uint64_t bytes) {
  return (bytes + kExtentUnitBytes - 1) / kExtentUnitBytes * kExtentUnitBytes;
}

struct DeviceExtent {
  uint64_t offset = 0;
  uint64_t length = 0;

  uint64_t end() const { return offset + length; }
  bool operator==(const DeviceExtent&) const = default;
};

using DeviceExtents = std::vector<DeviceExtent>;

uint64_t total_bytes(std::span<const DeviceExtent> extents);

class ExtentSet {
 public:
  uint64_t bytes() const { return bytes_; }
  // Ascending.
  DeviceExtents list() const;

  // False, and no change, if the extent overlaps the set.
  [[nodiscard]] bool add(DeviceExtent extent);
  // False, and no change, unless all of the extent is in the set.
  [[nodiscard]] bool remove(DeviceExtent extent);
  // Removes `bytes`, which the set has, from its start or from its end.
  DeviceExtents take_first(uint64_t bytes);
  DeviceExtents take_last(uint64_t bytes);

 private:
  std::map<uint64_t, uint64_t> ends_;  // by offset
  uint64_t bytes_ = 0;
};

}  // namespace cairn::kv
