// The metadata of a reply whose status is an error:
//
//   reason and details 32, if the connection has kFeatureReasons | the message, cut to fit
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <span>
#include <vector>

#include "base/endian.h"
#include "base/status.h"

namespace cairn::srpc {

struct WireReason {
  Le16 reason;
  std::array<uint8_t, 6> reserved{};
  std::array<Le64, 3> details{};
};
static_assert(sizeof(WireReason) == 32 && alignof(WireReason) == 1);

// `features`: of the connection.
std::vector<std::byte> encode_error(const Error& error, uint64_t features);
// A reason that this build doesn't know is kept. Metadata that is too short gives Errc::protocol_error.
Error decode_error(uint16_t status, std::span<const std::byte> metadata, uint64_t features);

}  // namespace cairn::srpc
