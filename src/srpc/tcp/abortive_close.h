// A request must not outlive its connection. After an ordinary close, also that of a killed process, the kernel goes on
// retransmitting for minutes, and a write could arrive long after its caller has repeated it elsewhere.
#pragma once

#include <sys/socket.h>

namespace cairn::srpc::tcp {

// For the calling side. An orderly end loses nothing by it: it waits for the peer to read its goodbye.
inline void discard_unsent_on_close(int fd) {
  const linger at_once{.l_onoff = 1, .l_linger = 0};
  (void)::setsockopt(fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
}

}  // namespace cairn::srpc::tcp
