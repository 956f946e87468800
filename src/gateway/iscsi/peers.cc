#include "gateway/iscsi/peers.h"

#include <utility>

namespace cairn::iscsi {
namespace {

// Worker::ask() brings a value back.
Task<bool> end_there(Server* server, Server::SessionName name) {
  co_await server->end_session(std::move(name));
  co_return true;
}

}  // namespace

Task<void> ReactorPeers::end_session(Server::SessionName name, CancelToken given_up) {
  for (const Other& other : others_) {
    if (given_up.cancelled()) co_return;
    (void)co_await other.worker->ask(home_, &end_there, other.server, name);
  }
}

}  // namespace cairn::iscsi
