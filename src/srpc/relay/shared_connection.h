// SharedConnection: one connection that carries the calls of several channels (relay.h).
//
// Invariant: it never reconnects. Only each channel knows which of its calls may be sent a second time.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "base/metrics.h"
#include "mem/pool.h"
#include "reactor/scope.h"
#include "srpc/channel.h"
#include "srpc/relay/relay_link.h"

namespace cairn::srpc::relay {

class SharedConnection {
 public:
  struct Context {
    Loop& loop;
    mem::Pool& pool;
    ChannelMetrics& metrics;
    Counter& calls;
  };
  SharedConnection(const Context& context, const Destination& destination);

  // Returns when the connection has failed, its last channel has left, or `stop` is cancelled.
  Task<void> run(CancelToken stop);
  bool is_usable() { return !calls_.token().cancelled(); }

  void add(const std::shared_ptr<RelayLink>& link);
  void forward(const std::shared_ptr<RelayLink>& link, RelayedMessage message);
  // Cancels the channel's calls.
  void remove(const std::shared_ptr<RelayLink>& link);

 private:
  void greet(const std::shared_ptr<RelayLink>& link) const;
  Task<void> call(std::shared_ptr<RelayLink> link, RelayedMessage request);

  const Context context_;
  const uint64_t features_;
  Scope calls_;  // cancelled when the connection is to end
  Channel channel_;
  bool has_connected_ = false;
  std::vector<std::shared_ptr<RelayLink>> links_;
};

}  // namespace cairn::srpc::relay
