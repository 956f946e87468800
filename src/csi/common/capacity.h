// The sizes that a request allows.
#pragma once

#include <cstdint>

#include "base/status.h"
#include "csi/rpc/messages.h"

namespace cairn::csi {

inline constexpr uint64_t kMaxCapacityBytes = uint64_t{1} << 50;

struct Capacity {
  uint64_t required_bytes = 0;
  uint64_t limit_bytes = kMaxCapacityBytes;

  // Errors: invalid_argument, too_large.
  static Result<Capacity> parse(const v1::CapacityRange& range);

  bool allows(uint64_t bytes) const { return required_bytes <= bytes && bytes <= limit_bytes; }
  // The smallest allowed multiple of `unit_bytes` that holds `present_bytes`; if nothing is required or present, about
  // 1 GiB. Errors: too_large.
  Result<uint64_t> choose(uint64_t unit_bytes, uint64_t present_bytes = 0) const;
};

}  // namespace cairn::csi
