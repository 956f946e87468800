// An open channel costs keepalive pings, and a reactor of a large cluster talks to thousands of others in the long run.
// So the owner of channels looks at them now and then, and closes those that nobody has asked for since the last look.
#pragma once

#include <memory>
#include <utility>

#include "reactor/scope.h"
#include "srpc/channel.h"

namespace cairn::replica {

inline constexpr Duration kIdleChannelInterval = seconds(30);

inline Task<void> close_channel(std::unique_ptr<srpc::Channel> channel) { co_await channel->close(); }

// Clears `used`, which the owner sets whenever it hands the channel out. Leaves `channel` null if it is being closed.
inline void close_if_idle(std::unique_ptr<srpc::Channel>& channel, bool& used, Scope& scope) {
  if (std::exchange(used, false) || channel == nullptr) return;
  if (channel->calls_queued() + channel->calls_in_flight() == 0) scope.spawn(&close_channel, std::move(channel));
}

}  // namespace cairn::replica
