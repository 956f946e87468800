// SipHash-2-4, by OpenSSL: a keyed hash of short texts that is several times faster than HMAC.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

#include "base/id.h"

namespace cairn {

std::array<uint8_t, 16> siphash(Id128 key, std::string_view text);

}  // namespace cairn
