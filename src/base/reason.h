// Why an error has happened, where a caller must tell errors of one code apart.
#pragma once

#include <string_view>

#include "base/status.h"

namespace cairn {

enum class Reason : uint16_t {
  none = 0,
#define CAIRN_REASON(name, number) name = (number),
#include "base/reasons.inc"
#undef CAIRN_REASON
};

// As it stands in reasons.inc. Empty for none, and for a reason that only a later release knows.
std::string_view reason_name(Reason reason) noexcept;

}  // namespace cairn
