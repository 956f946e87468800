// BootClock: monotonic time that goes on while the machine is suspended, read from the system at every call. A lease
// measured by any other clock would outlast a suspend. For programs, like the clocks of time.h.
#pragma once

#include "base/time.h"

namespace cairn {

class BootClock final : public Clock {
 public:
  Time now() const override;
};

}  // namespace cairn
