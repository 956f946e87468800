#include "reactor/stream.h"

#include <poll.h>

#include "base/assert.h"
#include "reactor/reactor.h"

namespace cairn {

Task<Result<void>> Stream::send_all(std::span<const std::byte> from, CancelToken token) {
  iovec vector{const_cast<std::byte*>(from.data()), from.size()};
  co_return co_await send_all(std::span(&vector, 1), token);
}

Task<Result<size_t>> Stream::recv(ReceivePlan& plan, CancelToken token) {
  co_return co_await recv_vectors(plan.vectors(false), token);
}

Task<Result<void>> Stream::recv_all(std::span<std::byte> into, CancelToken token) {
  while (!into.empty()) {
    CO_TRY(const size_t n, co_await recv(into, token));
    if (n == 0) co_return Error(Errc::closed, "the peer closed the connection in the middle of a transfer");
    into = into.subspan(n);
  }
  co_return Result<void>();
}

bool SocketStream::attach(Loop& loop) {
  auto* reactor = dynamic_cast<Reactor*>(&loop);
  ASSERT(reactor != nullptr);
  socket_ = Socket(*reactor, std::move(detached_));
  pollfd hangup{.fd = socket_.fd(), .events = POLLRDHUP, .revents = 0};
  // POLLERR alone is a zero-copy completion.
  return ::poll(&hangup, 1, 0) <= 0 || hangup.revents == POLLERR;
}

Task<Result<size_t>> SocketStream::recv(std::span<std::byte> into, CancelToken token) {
  co_return co_await socket_.recv(into, token);
}
Task<Result<size_t>> SocketStream::peek(std::span<std::byte> into, CancelToken token) {
  co_return co_await socket_.peek(into, token);
}
Task<Result<size_t>> SocketStream::recv_vectors(std::span<iovec> into, CancelToken token) {
  co_return co_await socket_.recv_vectors(into, token);
}
Task<Result<size_t>> SocketStream::recv(ReceivePlan& plan, CancelToken token) {
  co_return co_await socket_.recv(plan, token);
}
Task<Result<void>> SocketStream::send_all(std::span<iovec> from, CancelToken token) {
  SendHook* hook = send_hook_.get();
  Result<void> sent = co_await socket_.send_all(from, token, hook);
  if (hook != nullptr) hook->after_send();
  co_return sent;
}

void SocketStream::close() {
  if (send_hook_ != nullptr && (socket_ || detached_))
    send_hook_->before_close(socket_ ? socket_.fd() : detached_.get());
  socket_.close();
}

}  // namespace cairn
