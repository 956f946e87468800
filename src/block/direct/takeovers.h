// Takeovers: makes a writer wait before it gets a volume that another one had last. A free slot doesn't prove that the
// owner has ended: it may be restarting, or rejoining after an outage.
//
// Only the time counts in which the newcomer keeps asking and the slot is free. That shows that the owner could have
// joined too, which the time since its session ended doesn't: the manager may have been down, frozen or cut off.
#pragma once

#include <map>
#include <optional>

#include "base/time.h"
#include "block/direct/direct_client.h"

namespace cairn::block {

class Takeovers {
 public:
  // Longer than a daemon takes to notice a dead connection and join again.
  static constexpr Duration kRejoinTime = seconds(7);

  explicit Takeovers(Duration rejoin_time = kRejoinTime) : rejoin_time_(rejoin_time) {}

  // For a client whose slot is free. Errors: busy (it must ask again), permission_denied (it has been replaced).
  // A handover needs no wait.
  Result<void> admit(const DirectClient& client, const std::optional<DirectClient>& last_writer, bool is_handover,
                     Time now);

 private:
  struct Wait {
    Time asked_at;
    Duration waited{};
  };

  const Duration rejoin_time_;
  std::map<Id128, Wait> waits_;  // by volume
};

}  // namespace cairn::block
