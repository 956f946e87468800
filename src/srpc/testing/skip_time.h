// For tests of timeouts on real sockets. A short timeout also expires when a busy machine stalls a thread, so such a
// test sets a long one and moves the clock when it is ready.
#pragma once

#include "base/time.h"
#include "srpc/testing/host.h"

namespace cairn::srpc::testing {

// Moves SystemClock forward for the whole process, and wakes the host's reactor. Only srpc_test defines it.
void skip_time(Host& host, Duration time);

}  // namespace cairn::srpc::testing
