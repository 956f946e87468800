// SendHook: makes the send calls of one SocketStream in its place, for a module that knows who owns the memory. It
// stays with the stream when that moves to another loop.
#pragma once

#include <sys/types.h>
#include <sys/uio.h>

#include <span>

#include "reactor/loop.h"

namespace cairn {

class SendHook {
 public:
  virtual ~SendHook() = default;
  // Returns what a non-blocking sendmsg(2) does, and sets errno. The first vector is not empty.
  virtual ssize_t send(Loop& loop, int fd, std::span<iovec> from) = 0;
  // Stream::send_all() has ended, with any result.
  virtual void after_send() = 0;
  virtual void before_close(int fd) = 0;
};

}  // namespace cairn
