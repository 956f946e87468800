// GatewayCounters: the reads and writes that one reactor's gateways have served, taken from their metrics.
#pragma once

#include <vector>

#include "admin/monitoring/history.h"
#include "base/metrics.h"

namespace cairn::node {

// Sums a histogram's operations and time, and a counter's bytes.
admin::Traffic traffic_of(const Histogram& time, const Counter* bytes);

class GatewayCounters {
 public:
  // Before the reactor runs, and after the gateways have registered their metrics.
  explicit GatewayCounters(Registry& registry);

  admin::Load read() const;

 private:
  struct Source {
    admin::Flow admin::Load::* flow;
    admin::Traffic admin::Flow::* direction;
    const Histogram* time;
    const Counter* bytes;  // null: it moves none
  };
  std::vector<Source> sources_;
};

}  // namespace cairn::node
