// The cluster: forming it, its nodes, its health.
#pragma once

#include <nlohmann/json.hpp>

#include "cluster/health.h"

namespace cairn::admin {

nlohmann::json health_json(const cluster::Health& health);

}  // namespace cairn::admin
