#include "gateway/vhost/message.h"

#include <fmt/core.h>
#include <sys/socket.h>

#include <array>
#include <cerrno>

namespace cairn::vhost {
namespace {

// A cmsghdr with its data.
struct Rights {
  size_t length;
  int level;
  int type;
  std::array<int, kMaxRegions> fds;
};
static_assert(sizeof(Rights) == CMSG_SPACE(kMaxRegions * sizeof(int)));

// 0: nothing has arrived.
Result<size_t> receive_some(int socket, std::span<std::byte> into, std::vector<Fd>& fds) {
  Rights rights{};
  iovec vector{into.data(), into.size()};
  msghdr message{};
  message.msg_iov = &vector;
  message.msg_iovlen = 1;
  message.msg_control = &rights;
  message.msg_controllen = sizeof rights;
  const ssize_t received = ::recvmsg(socket, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC);
  if (received < 0 && errno == EAGAIN) return size_t{0};
  if (received <= 0) return Error(Errc::closed);
  if (rights.level == SOL_SOCKET && rights.type == SCM_RIGHTS) {
    const size_t count = (rights.length - CMSG_LEN(0)) / sizeof(int);
    for (size_t i = 0; i < count; ++i) fds.emplace_back(rights.fds.at(i));
  }
  if ((message.msg_flags & MSG_CTRUNC) != 0 || fds.size() > kMaxRegions) {
    return Error(Errc::protocol_error, "a message has more file descriptors than the protocol or 'ulimit -n' allows");
  }
  return static_cast<size_t>(received);
}

Task<Result<void>> receive_all(int socket, FdWatch* watch, std::span<std::byte> into, std::vector<Fd>* fds,
                               CancelToken cancel) {
  while (!into.empty()) {
    if (cancel.cancelled()) co_return Error(cancel.reason());
    CO_TRY(const size_t received, receive_some(socket, into, *fds));
    if (received == 0) CO_TRY(co_await watch->readable(cancel));
    into = into.subspan(received);
  }
  co_return Result<void>{};
}

}  // namespace

Task<Result<Message>> receive_message(int socket, FdWatch* watch, CancelToken cancel) {
  Message message;
  Header& header = message.header;
  CO_TRY(co_await receive_all(socket, watch, std::as_writable_bytes(std::span(&header, 1)), &message.fds, cancel));
  if ((header.flags & Header::kVersionMask) != Header::kVersion1 || header.size > kMaxPayloadBytes) {
    co_return Error(Errc::protocol_error, fmt::format("a message with flags {:#x} and {} bytes is not vhost-user",
                                                      header.flags, header.size));
  }
  message.payload.resize(header.size);
  CO_TRY(co_await receive_all(socket, watch, std::as_writable_bytes(std::span(message.payload)), &message.fds, cancel));
  co_return message;
}

Result<void> send_message(int socket, Message message) {
  ASSERT(message.fds.size() <= 1 && message.payload.size() <= kMaxPayloadBytes);
  message.header.size = static_cast<uint32_t>(message.payload.size());
  std::array<iovec, 2> vectors{{{&message.header, sizeof(Header)}, {message.payload.data(), message.payload.size()}}};
  msghdr out{};
  out.msg_iov = vectors.data();
  out.msg_iovlen = vectors.size();
  Rights rights{};
  if (!message.fds.empty()) {
    rights.length = CMSG_LEN(sizeof(int));
    rights.level = SOL_SOCKET;
    rights.type = SCM_RIGHTS;
    rights.fds.front() = message.fds.front().get();
    out.msg_control = &rights;
    out.msg_controllen = CMSG_SPACE(sizeof(int));
  }
  const ssize_t sent = ::sendmsg(socket, &out, MSG_DONTWAIT | MSG_NOSIGNAL);
  if (sent == static_cast<ssize_t>(sizeof(Header) + message.payload.size())) return {};
  if (sent < 0 && errno != EAGAIN) return Error(Errc::closed);
  return Error(Errc::protocol_error, "the front end doesn't read its socket");
}

}  // namespace cairn::vhost
