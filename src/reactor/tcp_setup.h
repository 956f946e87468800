// What every TCP connection of ours gets once it is established, on either side.
#pragma once

namespace cairn {

// Sends at once (TCP_NODELAY), and doesn't pace on local paths.
//
// BBR, which many servers have as their default for the sake of clients far away, spreads over time what it sends.
// Where a round trip takes microseconds that costs three quarters of the bandwidth and four times the processor time,
// so such connections get CUBIC, or Reno where that isn't allowed (docs/design/srpc.md).
// Any other choice of the system's stays.
void set_up_tcp(int fd) noexcept;

}  // namespace cairn
