// The activity of volumes as Prometheus text. A node may have thousands of volumes, and a scrape must neither stop a
// reactor nor fill the monitoring's memory: only volumes that have been used are shown, all reactors together, with
// every second bound of their durations, and the oldest kMost of them.
#pragma once

#include <cstddef>
#include <string>

#include "block/activity.h"
#include "block/catalog.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::block {

inline constexpr size_t kMostVolumesInMetrics = 1000;

// Lets others run in between.
Task<std::string> expose(Loop& loop, const Catalog& catalog, Activities activities,
                         size_t most = kMostVolumesInMetrics);

}  // namespace cairn::block
