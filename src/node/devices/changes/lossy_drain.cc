#include "node/devices/changes/lossy_drain.h"

#include <fmt/format.h>

#include <functional>
#include <utility>

#include "base/assert.h"
#include "node/store/store_keys.h"
#include "reactor/backoff.h"

namespace cairn::node {

// Never with replicas, where a copy would take the gaps to a replica that could have been whole. The loss needs no
// confirmation by the scrubber, because a scan reads a block again before it skips it.
void LossyDrain::update_filters() {
  for (const auto& own : devices_.open()) {
    if (!own->is_self_contained()) continue;
    const control::DeviceEntry* entry = map_.current().find_device(own->info.device);
    kv::RocksStore::GapFilter may_skip;
    if (!map_.current().is_cluster() && entry != nullptr && entry->draining && map_.replicas_on(entry->id) == 0 &&
        own->store->scrubber().status().has_loss()) {
      may_skip = &are_small_objects;
      const auto accepted = accepted_losses_.find(entry->id);
      if (accepted != accepted_losses_.end()) may_skip = std::bind_front(&SkippedKeys::skip, accepted->second);
    } else {
      accepted_losses_.erase(own->info.device);
    }
    own->store->database().set_salvage(std::move(may_skip));
  }
}

Task<Result<void>> LossyDrain::accept_loss(const OwnDevice* device) {
  ASSERT(devices_.is_locked());
  constexpr Duration kWait = seconds(40);
  const Id128 id = device->info.device;
  if (!device->is_self_contained() || !device->store->scrubber().status().has_loss()) co_return Result<void>{};
  accepted_losses_.try_emplace(id, std::make_shared<SkippedKeys>());
  map_.mover().set_lost_keys_check([this, losses = accepted_losses_](engine::GroupId group) {
    const auto source = losses.find(map_.current().find_group(group)->replicas.front().device);
    return source != losses.end() && source->second->has(group);
  });
  map_.mover().set_accepted_loss_check([this](Id128 source) { return accepted_losses_.contains(source); });
  update_filters();
  map_.rebalancer().retry();
  Backoff backoff(node_.home(), {milliseconds(100)}, node_.home().now() + kWait, map_.stopping());
  while ((co_await devices_.condition_of(id)).working_groups > 0) {
    if (!co_await backoff.wait()) {
      co_return Error(Errc::unavailable, fmt::format("{} groups are still on {}; the drain now omits their unreadable "
                                                     "metadata. See cairn device list, and run this again",
                                                     map_.groups_on(id), device->disk.path()));
    }
  }
  // Until the last move has ended.
  co_await map_.rebalancer().rest();
  map_.rebalancer().go_on();
  co_return Result<void>{};
}

}  // namespace cairn::node
