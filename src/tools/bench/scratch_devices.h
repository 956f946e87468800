// Devices and files that the user gives up to the benchmark's nodes.
#pragma once

#include <string>
#include <vector>

#include "base/status.h"

namespace cairn::bench {

// Changes nothing. Errors: a device is missing, too small, named twice, mounted, or held by a node.
Result<void> check_devices(const std::vector<std::string>& paths);
// Makes them blank for a node, by zeroing their first MiB. If check_devices would fail, none is touched.
Result<void> blank_devices(const std::vector<std::string>& paths);

}  // namespace cairn::bench
