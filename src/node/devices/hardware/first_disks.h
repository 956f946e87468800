// The checks of a first start, before it formats any disk.
#pragma once

#include <optional>

#include "base/status.h"
#include "cluster/first_pools.h"
#include "node/config/settings.h"

namespace cairn::node {

// None: one copy.
std::optional<cluster::Protection> protection_of(const NodeSettings& settings);
// Blocks. A node that joins gets the cluster's pools instead of device.protection. Errors: unsupported (a zoned disk),
// invalid_argument (too few separate disks).
Result<void> check_first_disks(const NodeSettings& settings, bool joins);

}  // namespace cairn::node
