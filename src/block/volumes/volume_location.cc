// Where the data of a StoredVolume is led.
#include "block/volumes/stored_volume.h"
#include "control/windows.h"

namespace cairn::block {

std::optional<WindowKey> StoredVolume::window() const {
  const LayerId layer = data_.layers().front().id;
  const auto number = layer.window();
  return number ? std::optional(window_key(layer.pool(), *number)) : std::nullopt;
}

std::optional<uint32_t> StoredVolume::leading_reactor(uint32_t spread) const {
  const LayerId layer = data_.layers().front().id;
  const auto number = layer.window();
  if (!number || context_.node.is_zero()) return std::nullopt;
  const auto groups = control::groups_of_window(context_.client.map(), layer.pool(), *number);
  if (groups.empty()) return std::nullopt;
  const auto leader = context_.client.presumed_leader(groups[spread % groups.size()]);
  if (!leader || leader->node != context_.node) return std::nullopt;
  return leader->reactor;
}

}  // namespace cairn::block
