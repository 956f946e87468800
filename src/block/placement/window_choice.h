// The default width and the window of a new volume (docs/design/placement.md).
#pragma once

#include <cstdint>

#include "block/catalog.h"
#include "block/manager/requests.h"
#include "block/pool_survey.h"
#include "control/cluster_map.h"

namespace cairn::block {

// For a volume that is narrow. A power of two, so that the windows of deleted volumes fit new ones.
uint32_t width_for_size(const PoolSurvey& survey, uint64_t bytes);
// The same, or kWidthAll.
uint32_t default_width(const PoolSurvey& survey, uint64_t bytes);

// Visits each group of the pool, and each window in use, once. The map has the pool.
engine::Window choose_window(const control::ClusterMap& map, const Catalog& catalog, const PoolSurvey& survey,
                             control::PoolId pool, uint32_t width, uint64_t random);

}  // namespace cairn::block
