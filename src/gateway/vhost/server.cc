#include "gateway/vhost/server.h"

#include <sys/socket.h>

#include <cerrno>
#include <utility>

#include "base/log.h"

namespace cairn::vhost {
namespace {

constexpr Duration kRefusalPause = milliseconds(20);

}  // namespace

Server::Server(const Device::Context& context, int listener)
    : context_(context), listener_(listener), serving_(context.reactor), accepting_(context.reactor) {
  accepting_.spawn(&Server::accept_all, this);
}

void Server::cancel() {
  accepting_.cancel();
  if (connection_) connection_->end();
}

Task<void> Server::close() {
  cancel();
  co_await accepting_.join();
  co_await serving_.join();
}

Task<void> Server::accept_all() {
  const CancelToken token = accepting_.token();
  FdWatch watch(context_.reactor, listener_);
  while (!token.cancelled()) {
    Fd socket(::accept4(listener_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    const int failure = socket ? 0 : errno;
    // After a restart, it may have connected before the guest that has replaced it.
    if (socket && connection_ && connection_->is_guest_replaced()) connection_->end();
    if (failure == EAGAIN) {
      (void)co_await watch.readable(token);
    } else if (socket && (!connection_ || connection_->is_over())) {
      co_await serving_.join();
      if (!token.cancelled()) serving_.spawn(&Server::serve, this, std::move(socket));
    } else {
      if (const auto more = refusals_.open(context_.reactor.now())) {
        LOG(warn, "refused a front end: {}{}",
            socket ? "another one is using this socket" : error_from_errno(failure, "accept").message(), *more);
      }
      (void)co_await context_.reactor.sleep(kRefusalPause, token);
    }
  }
}

Task<void> Server::serve(Fd socket) {
  ASSERT(!connection_);
  co_await connection_.emplace(context_, std::move(socket)).run();
  connection_.reset();
}

}  // namespace cairn::vhost
