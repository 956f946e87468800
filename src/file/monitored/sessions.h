// A monitored session holds the locks of an NFSv3 client. That protocol has no lease and can't report a lost lock, so
// nobody renews the session. It lasts while it holds a lock, and for a lease after its last lock request. It keeps no
// file open.
#pragma once

#include <cstddef>
#include <cstdint>

#include "file/types.h"

namespace cairn::file {

inline constexpr Claimant kMonitoredClaimant{.client = 0, .boot = UINT64_MAX};
// They may never end, so they must leave room for the other sessions.
inline constexpr size_t kMaxMonitoredSessions = kMaxSessions * 3 / 4;

constexpr bool is_monitored(const Claimant& claimant) {
  return claimant.client == kMonitoredClaimant.client && claimant.boot == kMonitoredClaimant.boot;
}

}  // namespace cairn::file
