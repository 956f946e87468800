// Message: a vhost-user message with its file descriptors, and its way over a Unix socket.
#pragma once

#include <cstring>
#include <span>
#include <string>
#include <vector>

#include "base/fd.h"
#include "base/status.h"
#include "gateway/vhost/protocol.h"
#include "reactor/fd_watch.h"

namespace cairn::vhost {

struct Message {
  Header header{};
  std::string payload{};
  std::vector<Fd> fds{};

  template <typename T>
  Result<T> read(size_t offset = 0) const {
    if (payload.size() < offset + sizeof(T)) return Error(Errc::protocol_error, "the payload is too short");
    T value;
    std::memcpy(&value, &payload[offset], sizeof value);  // cairn-allow(memcpy): a control message
    return value;
  }
  template <typename T>
  void append(const T& value) {
    payload.append(reinterpret_cast<const char*>(&value), sizeof value);
  }
};

// `watch` is the socket's. Errors: closed, protocol_error, the token's reason.
Task<Result<Message>> receive_message(int socket, FdWatch* watch, CancelToken cancel);
// With at most one descriptor. It never waits: a peer that lets its socket fill up reads no replies.
Result<void> send_message(int socket, Message message);

}  // namespace cairn::vhost
