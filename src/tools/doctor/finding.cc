#include "tools/doctor/finding.h"

#include <algorithm>
#include <array>

namespace cairn::srpc::doctor {

std::string_view level_name(Level level) {
  constexpr std::array kNames = {"ok", "unknown", "note", "warning", "error"};
  return kNames.at(std::to_underlying(level));
}

Level Findings::worst() const {
  Level worst = Level::ok;
  for (const Finding& finding : list_) worst = std::max(worst, finding.level);
  return worst;
}

}  // namespace cairn::srpc::doctor
