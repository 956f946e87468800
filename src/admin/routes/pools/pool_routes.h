// Pools, and the labels of nodes and devices that their rules refer to.
#pragma once

#include <nlohmann/json.hpp>

#include "cluster/health.h"

namespace cairn::admin {

// Without their devices.
nlohmann::json pools_json(const cluster::Health& health);

}  // namespace cairn::admin
