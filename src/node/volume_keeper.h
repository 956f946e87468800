// VolumeKeeper: the node's volumes. Their manager lives on reactor 0, like the admin API that asks for it; each reactor
// has a VolumeHost, which its gateways use.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "base/time.h"
#include "block/volume_manager.h"
#include "reactor/reactor.h"

namespace cairn::node {

class Part;

class VolumeKeeper final : private block::VolumeHosts {
 public:
  // Both outlive the keeper.
  VolumeKeeper(const std::vector<std::unique_ptr<Part>>& parts, const WallClock& wall) : parts_(parts), wall_(wall) {}
  VolumeKeeper(const VolumeKeeper&) = delete;
  VolumeKeeper& operator=(const VolumeKeeper&) = delete;

  // These on the first part's reactor, while all parts are open. `own`: where its hosts find the node.
  Task<Result<void>> start(block::Gateway own);
  // Before the gateways stop: see VolumeManager::cancel().
  Task<Result<void>> cancel();
  Task<Result<void>> stop();
  block::VolumeManager& manager() { return *manager_; }

  // For the first part's GatewayService: see there.
  Task<void> serve_until(Id128 client, Time until);
  Task<void> expel(Id128 client);

  // From any part's reactor, `home`.
  Task<Result<void>> reserve(Reactor& home, Id128 volume, block::ReservationCommand command, Time deadline);
  Task<Result<void>> join_family(Reactor& home, Id128 volume, Id128 relative, Time deadline);

 private:
  Task<Result<void>> on_all(Step step) override;
  Task<void> expel_from(Part* part, Id128 client);

  const std::vector<std::unique_ptr<Part>>& parts_;
  const WallClock& wall_;
  std::optional<block::VolumeManager> manager_;
};

}  // namespace cairn::node
