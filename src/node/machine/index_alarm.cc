#include "node/machine/index_alarm.h"

#include <fmt/format.h>

#include "base/health_codes.h"
#include "base/units.h"

namespace cairn::node {

std::optional<Alarm> index_alarm(const engine::IndexQuota& quota) {
  if (quota.used_bytes() < quota.limit_bytes() / 4 * 3) return std::nullopt;
  const bool is_exhausted = quota.is_exhausted();
  return Alarm{.code = health_code::kIndexMemory,
               .what = fmt::format("its chunk indexes take {} of the {} of memory that they may use",
                                   format_size(quota.used_bytes()), format_size(quota.limit_bytes())),
               .danger = is_exhausted ? "the node refuses new data, even if its devices have space"
                                      : "at the limit the node will refuse new data, even if its devices have space",
               .cure = "give the node more memory and restart it, or delete small objects or snapshots",
               .unhealthy = is_exhausted};
}

}  // namespace cairn::node
