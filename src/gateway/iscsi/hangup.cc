#include "gateway/iscsi/hangup.h"

#include <poll.h>

#include "reactor/stream.h"

namespace cairn::iscsi {

bool socket_has_hung_up(Stream& stream) {
  auto* connection = dynamic_cast<SocketStream*>(&stream);
  if (connection == nullptr) return false;
  pollfd peer{.fd = connection->socket().fd(), .events = POLLRDHUP, .revents = 0};
  // POLLERR alone is a zero-copy completion.
  return ::poll(&peer, 1, 0) > 0 && peer.revents != POLLERR;
}

}  // namespace cairn::iscsi
