// COPY with a Destination, and PUT with X-Copy-From.
#pragma once

#include "gateway/swift/call.h"

namespace cairn::swift {

Answer copy_object(Call& call);

}  // namespace cairn::swift
