#include "csi/common/capacity.h"

#include <fmt/core.h>

#include <algorithm>

#include "base/assert.h"
#include "base/units.h"

namespace cairn::csi {

Result<Capacity> Capacity::parse(const v1::CapacityRange& range) {
  if (range.required_bytes() < 0 || range.limit_bytes() < 0)
    return Error(Errc::invalid_argument, "a capacity can't be negative");
  if (range.limit_bytes() != 0 && range.limit_bytes() < range.required_bytes())
    return Error(Errc::invalid_argument, "the limit of the capacity is less than the required capacity");
  Capacity capacity{.required_bytes = static_cast<uint64_t>(range.required_bytes())};
  if (capacity.required_bytes > kMaxCapacityBytes) return Error(Errc::too_large, "a volume has at most 1 PiB");
  if (range.limit_bytes() != 0) capacity.limit_bytes = std::min<uint64_t>(range.limit_bytes(), kMaxCapacityBytes);
  return capacity;
}

Result<uint64_t> Capacity::choose(uint64_t unit_bytes, uint64_t present_bytes) const {
  ASSERT(unit_bytes > 0);
  uint64_t bytes = std::max(required_bytes, present_bytes);
  if (bytes == 0) bytes = std::max(unit_bytes, std::min(kGiB, limit_bytes) / unit_bytes * unit_bytes);
  bytes = (bytes + unit_bytes - 1) / unit_bytes * unit_bytes;
  if (allows(bytes)) return bytes;
  return Error(Errc::too_large, fmt::format("the volume needs {} bytes, which is beyond the limit of {}: it has whole "
                                            "blocks, and is never smaller than its source or its present size",
                                            bytes, limit_bytes));
}

}  // namespace cairn::csi
