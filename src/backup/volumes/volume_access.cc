#include "backup/volumes/volume_access.h"

#include "block/volume_host.h"
#include "block/volume_manager.h"

namespace cairn::backup {
namespace {

constexpr Duration kVolumeCallTimeout = seconds(60);

Task<Result<std::shared_ptr<block::Volume>>> find_hosted_volume(const block::VolumeHost* host, Id128 id) {
  if (auto volume = host->find(id)) co_return volume;
  co_return Error(Errc::unavailable, "this node does not serve volumes now; see cairn health");
}

}  // namespace

client::CallContext VolumeAccess::context() const {
  return {.deadline = environment.loop.now() + kVolumeCallTimeout, .cancel = cancel, .background = true};
}

Task<Result<std::shared_ptr<block::Volume>>> VolumeAccess::open(Id128 volume) const {
  return retry([this, volume](client::CallContext /*context*/) { return find_hosted_volume(&host, volume); });
}

Result<void> VolumeAccess::check_running() const {
  if (cancel.cancelled()) return Error(cancel.reason());
  return manager.known();
}

bool VolumeAccess::may_pass(Errc code) {
  return code == Errc::busy || code == Errc::unavailable || code == Errc::timed_out || code == Errc::closed ||
         code == Errc::stale_epoch;
}

}  // namespace cairn::backup
