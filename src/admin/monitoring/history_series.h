// The history of a cluster as series for a chart: the sum of its nodes' slots.
#pragma once

#include <nlohmann/json.hpp>
#include <span>
#include <vector>

#include "admin/monitoring/history.h"

namespace cairn::admin {

// {"read", "write", "used_bytes", "usable_bytes"}, each series with `count` values from the slot `first` on. A value is
// null if no node has run then. `flows` are the members of Load that count.
nlohmann::json history_series(std::span<const std::vector<HistorySlot>> nodes, int64_t first, int64_t count,
                              std::span<Flow Load::* const> flows);

}  // namespace cairn::admin
