#include "gateway/iscsi/peers.h"

namespace cairn::iscsi {
namespace {

Task<bool> adopt_there(Server* server, SessionHandover* handover) { co_return server->adopt(*handover); }

}  // namespace

Task<uint64_t> ReactorPeers::end_session(Server::SessionName name, CancelToken given_up) {
  uint64_t departures = 0;
  for (const Other& other : others_) {
    if (given_up.cancelled()) break;
    departures += co_await other.worker->ask(home_, &Server::end_session, other.server, name);
  }
  co_return departures;
}

Task<bool> ReactorPeers::offer(uint32_t reactor, SessionHandover* handover) {
  for (const Other& other : others_) {
    if (other.worker->reactor().index() == reactor)
      co_return co_await other.worker->ask(home_, &adopt_there, other.server, handover);
  }
  co_return false;
}

}  // namespace cairn::iscsi
