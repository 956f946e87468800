// Gives every connection that comes to a listener to take(Socket), until the listener is closed or the token cancelled.
//
//   scope.spawn(... accept_all(loop, "http", *listener, token, [this](Socket socket) { serve(std::move(socket)); }));
#pragma once

#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/log_gate.h"
#include "reactor/cancel.h"
#include "reactor/listener.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn {

// `who` is for the log, and outlives the call like the listener.
template <typename Take>
Task<void> accept_all(Loop& loop, std::string_view who, Listener& listener, CancelToken token, Take take) {
  // Out of descriptors or memory: accepting again at once would fail again.
  constexpr Duration kPause = milliseconds(50);
  LogGate pauses;
  while (!token.cancelled()) {
    auto socket = co_await listener.accept(token);
    if (socket) {
      take(*std::move(socket));
      continue;
    }
    if (socket.error().code() != Errc::busy) co_return;
    if (auto left_out = pauses.open(loop.now())) {
      LOG(warn, "{}: paused accepting connections: {}{}", who, socket.error().message(), *left_out);
    }
    (void)co_await loop.sleep(kPause, token);
  }
}

}  // namespace cairn
