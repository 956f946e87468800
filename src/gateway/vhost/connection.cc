#include "gateway/vhost/connection.h"

#include <fmt/core.h>
#include <poll.h>
#include <sys/socket.h>

#include <utility>

#include "base/log.h"

namespace cairn::vhost {
namespace {

constexpr Duration kSupervisionInterval = milliseconds(250);

}  // namespace

Connection::Connection(const Device::Context& context, Fd socket, std::function<void()> on_start)
    : reactor_(context.reactor),
      socket_(std::move(socket)),
      on_start_(std::move(on_start)),
      device_(context),
      scope_(reactor_) {}

Task<void> Connection::run() {
  LOG(info, "a front end has connected");
  scope_.spawn(&Connection::supervise, this);
  const Result<void> served = co_await serve_messages();
  if (device_.fault().is_set()) {
    LOG(error, "disconnecting the front end: the file of its memory was truncated, or its file system is full");
  } else if (served.code() == Errc::closed || served.code() == Errc::cancelled) {
    LOG(info, "the front end is disconnected");
  } else {
    LOG(error, "disconnecting the front end: {}", served.error().message());
  }
  end();
  ::shutdown(socket_.get(), SHUT_RDWR);
  co_await scope_.join();
  co_await device_.close();
}

void Connection::end() {
  device_.cancel();
  scope_.cancel();
}

bool Connection::is_over() {
  pollfd peer{.fd = socket_.get(), .events = POLLRDHUP, .revents = 0};
  return scope_.token().cancelled() || device_.fault().is_set() || ::poll(&peer, 1, 0) > 0;
}

Task<Result<void>> Connection::serve_messages() {
  const CancelToken token = scope_.token();
  FdWatch watch(reactor_, socket_.get());
  for (;;) {
    CO_TRY(Message request, co_await receive_message(socket_.get(), &watch, token));
    const uint32_t type = request.header.request;
    control_.note_idle_time(request, idle_time_);
    idle_since_ = Time::never();
    auto reply = co_await control_.handle(std::move(request));
    // A queue whose requests were cancelled must not be reported as stopped.
    if (token.cancelled()) co_return Error(token.reason());
    if (!reply) co_return std::move(reply).error().with_context(fmt::format("message {}", type));
    if (!has_started_ && device_.is_running() && !is_guest_replaced()) {
      has_started_ = true;
      if (on_start_) on_start_();
    }
    if (*reply) CO_TRY(send_message(socket_.get(), **std::move(reply)));
    // Only after the reply: if that were lost, QEMU would finish a migration without the last dirty pages.
    device_.offer_volume();
    idle_since_ = reactor_.now();
    idle_time_ = {};
    // A flood of messages must not cost the session its lease.
    co_await reactor_.yield();
  }
}

// The socket is not read while a queue stops, which lasts as long as an outage of the cluster.
Task<void> Connection::supervise() {
  while (co_await reactor_.sleep(kSupervisionInterval, scope_.token())) {
    idle_time_ = idle_time_ + kSupervisionInterval;
    if (is_over()) {
      end();
    } else if (reactor_.now() - idle_since_ > kSupervisionInterval) {
      // Not while the front end is starting or stopping the device, when it can't act on it.
      control_.announce_size();
    }
  }
}

}  // namespace cairn::vhost
