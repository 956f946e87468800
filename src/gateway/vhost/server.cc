#include "gateway/vhost/server.h"

#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <utility>

#include "base/log.h"

namespace cairn::vhost {
namespace {

constexpr Duration kDispatchInterval = milliseconds(20);
constexpr Duration kOwnerReconnectTime = seconds(7);
constexpr size_t kMaxWaitingFrontEnds = 64;

// 0: the process is outside this PID namespace.
pid_t peer_process(const Fd& socket) {
  ucred peer{};
  socklen_t bytes = sizeof peer;
  return ::getsockopt(socket.get(), SOL_SOCKET, SO_PEERCRED, &peer, &bytes) == 0 ? peer.pid : 0;
}

pid_t load_owner(int file) {
  pid_t owner = 0;
  return ::pread(file, &owner, sizeof owner, 0) == sizeof owner && owner > 0 ? owner : 0;
}

void store_owner(int file, pid_t owner) {
  if (::pwrite(file, &owner, sizeof owner, 0) >= 0) return;
  const Error failure = error_from_errno(errno, "write the lock file");
  LOG(warn, "a restarted daemon will not wait for this guest: {}", failure.message());
}

}  // namespace

bool has_owner_exited(int owner_file) {
  const pid_t owner = load_owner(owner_file);
  return owner != 0 && ::kill(owner, 0) != 0 && errno == ESRCH;
}

Server::Server(const Device::Context& context, int listener, int owner_file)
    : context_(context),
      listener_(listener),
      owner_file_(owner_file),
      awaited_owner_(load_owner(owner_file)),
      owner_deadline_(context.reactor.now() + kOwnerReconnectTime),
      serving_(context.reactor),
      accepting_(context.reactor) {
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
  do {
    while (!token.cancelled() && accept_pending() && waiting_.empty()) (void)co_await watch.readable(token);
    if (!token.cancelled() && !waiting_.empty()) co_await dispatch_first();
  } while (co_await context_.reactor.sleep(kDispatchInterval, token));
}

bool Server::accept_pending() {
  while (waiting_.size() < kMaxWaitingFrontEnds) {
    Fd socket(::accept4(listener_, nullptr, nullptr, SOCK_NONBLOCK | SOCK_CLOEXEC));
    if (!socket) {
      if (errno == EAGAIN) return true;
      log_refusal(error_from_errno(errno, "accept").message());
      break;
    }
    if (awaited_owner_ != 0 && peer_process(socket) == awaited_owner_) {
      awaited_owner_ = 0;
      waiting_.push_front(std::move(socket));
    } else {
      waiting_.push_back(std::move(socket));
    }
  }
  return false;
}

// A process id that has been reused costs only the wait.
bool Server::awaits_owner() const {
  return awaited_owner_ != 0 && context_.reactor.now() < owner_deadline_ &&
         (::kill(awaited_owner_, 0) == 0 || errno == EPERM);
}

Task<void> Server::dispatch_first() {
  if (awaits_owner()) co_return;
  // After a restart, it may have connected before the guest that has replaced it.
  if (connection_ && connection_->is_guest_replaced()) connection_->end();
  if (!connection_ || connection_->is_over()) {
    co_await serving_.join();
    if (!accepting_.token().cancelled()) serving_.spawn(&Server::serve, this, std::move(waiting_.front()));
    waiting_.pop_front();
  } else if (connection_->has_started()) {
    log_refusal("another one is using this socket");
    waiting_.pop_front();
  }
}

void Server::log_refusal(std::string_view reason) {
  if (const auto more = refusals_.open(context_.reactor.now())) LOG(warn, "refused a front end: {}{}", reason, *more);
}

Task<void> Server::serve(Fd socket) {
  ASSERT(!connection_);
  const auto on_start = [file = owner_file_, peer = peer_process(socket)] { store_owner(file, peer); };
  block::GuestSession* const guests = context_.guests;
  if (guests != nullptr) guests->on_connect();
  co_await connection_.emplace(context_, std::move(socket), on_start).run();
  if (guests != nullptr && !accepting_.token().cancelled() && !connection_->is_guest_replaced()) {
    guests->on_disconnect(connection_->has_started());
  }
  connection_.reset();
}

}  // namespace cairn::vhost
