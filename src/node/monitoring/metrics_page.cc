#include "node/monitoring/metrics_page.h"

namespace cairn::node {
namespace {

Registry::Merge merge_of_metric(std::string_view name) {
  // A sum would hide the one reactor that is overloaded or out of memory.
  if (name.starts_with("reactor_") || name.starts_with("mem_")) return Registry::Merge::none;
  // The rest concerns only gauges. All reactors see the same rails and the same cluster.
  if (name == "srpc_rdma_rails_up" || name.starts_with("cluster_")) return Registry::Merge::max;
  // Ages, delays and latencies don't add up.
  if (name.ends_with("seconds")) return Registry::Merge::max;
  const bool is_state = name == "engine_fenced" || name == "engine_damaged" || name.ends_with("_percent");
  return is_state ? Registry::Merge::max : Registry::Merge::sum;
}

}  // namespace

std::string metrics_page(const std::vector<Registry::Source>& sources, std::string_view setting) {
  return setting == "detailed" ? Registry::expose(sources)
                               : Registry::expose(sources, {"reactor", "shard"}, &merge_of_metric);
}

}  // namespace cairn::node
