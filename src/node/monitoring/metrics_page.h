// The text of /metrics, in the detail that the setting metrics.labels asks for.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "base/metrics.h"

namespace cairn::node {

// `sums_by_default`: what "auto" means for this process.
std::string metrics_page(const std::vector<Registry::Source>& sources, std::string_view setting);

}  // namespace cairn::node
