// The refusal of a request that has waited long for a disk which is working at its full rate. It had no effect, and
// shows that waiting is worthwhile, so clients renew their timeouts.
#pragma once

#include "base/reason.h"
#include "base/status.h"
#include "engine/block_device.h"

namespace cairn::engine {

// A write is refused after this wait. Its sender then knows the outcome before a deadline that fences it passes.
inline constexpr Duration kOverloadedWriteWait = seconds(4);

inline Error overload_error() { return {Errc::busy, Reason::overloaded, "the disk is overloaded"}; }
inline bool is_overload(const Error& error) { return error.reason() == Reason::overloaded; }

// False for a disk that hangs.
inline bool is_saturated(BlockDevice& device) {
  const Time at = device.progress().saturated_at;
  return at != Time{} && device.loop().now() - at < seconds(2);
}

}  // namespace cairn::engine
