#include "block/direct/volume_filter.h"

#include <algorithm>

namespace cairn::block {

Task<Result<void>> VolumeFilter::pause(std::set<Id128> volumes, Time until) {
  if (!volumes.contains(client_.volume)) co_return Result<void>{};
  paused_ = true;
  volumes = {client_.volume};
  co_return co_await host_.pause(std::move(volumes), until);
}

Task<Result<void>> VolumeFilter::resume(std::set<Id128> frozen) {
  std::erase_if(frozen, [this](const Id128& id) { return id != client_.volume; });
  if (!std::exchange(paused_, false) && frozen.empty()) co_return Result<void>{};
  frozen_ |= !frozen.empty();
  co_return co_await host_.resume(std::move(frozen));
}

Task<Result<void>> VolumeFilter::apply(const HostUpdate* update) {
  // News of gateways ends no pause: see VolumeHost::apply.
  if (update->paths && !update->complete) co_return Result<void>{};
  HostUpdate own{.complete = update->complete};
  for (const HostUpdate::OneVolume& volume : update->volumes) {
    if (volume.info.id == client_.volume) own.volumes.push_back(volume);
  }
  if (std::ranges::count(update->gone_volumes, client_.volume) > 0) own.gone_volumes.push_back(client_.volume);
  const bool is_news = own.complete || !own.volumes.empty() || !own.gone_volumes.empty();
  if (!is_news && !paused_ && !frozen_) co_return Result<void>{};
  paused_ = frozen_ = false;
  co_return co_await host_.apply(&own);
}

}  // namespace cairn::block
