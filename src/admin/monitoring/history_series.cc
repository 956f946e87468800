#include "admin/monitoring/history_series.h"

#include <cmath>

namespace cairn::admin {
namespace {

// Per second. Nodes have covered different parts of a slot, so their rates are added, not their counts.
struct TrafficRate {
  double operations = 0;
  double bytes = 0;
  double total_us = 0;

  void add(const Traffic& traffic, uint64_t covered_ms) {
    const double per_second = 1000.0 / static_cast<double>(covered_ms);
    operations += static_cast<double>(traffic.operations) * per_second;
    bytes += static_cast<double>(traffic.bytes) * per_second;
    total_us += static_cast<double>(traffic.total_us) * per_second;
  }
};

struct ClusterSlot {
  bool is_covered = false;
  TrafficRate read{};
  TrafficRate write{};
  uint64_t used_bytes = 0;
  uint64_t usable_bytes = 0;
};

void add_node_slots(std::vector<ClusterSlot>& sums, const std::vector<HistorySlot>& slots, int64_t first,
                    std::span<Flow Load::* const> flows) {
  auto next = slots.begin();
  const Load* latest = nullptr;
  if (next != slots.end() && next->number < first) latest = &(next++)->load;
  for (size_t i = 0; i < sums.size(); ++i) {
    if (next != slots.end() && next->number == first + static_cast<int64_t>(i) && next->covered_ms > 0) {
      latest = &next->load;
      sums[i].is_covered = true;
      for (const auto flow : flows) {
        sums[i].read.add((latest->*flow).read, next->covered_ms);
        sums[i].write.add((latest->*flow).write, next->covered_ms);
      }
      ++next;
    }
    // A node that is down keeps its data.
    if (latest == nullptr) continue;
    sums[i].used_bytes += latest->used_bytes;
    sums[i].usable_bytes += latest->usable_bytes;
  }
}

nlohmann::json traffic_series(const std::vector<ClusterSlot>& sums, TrafficRate ClusterSlot::* direction) {
  using nlohmann::json;
  json operations = json::array();
  json bytes = json::array();
  json latencies = json::array();
  for (const ClusterSlot& slot : sums) {
    const TrafficRate& rate = slot.*direction;
    operations.push_back(slot.is_covered ? json(std::round(rate.operations * 100) / 100) : json());
    bytes.push_back(slot.is_covered ? json(std::llround(rate.bytes)) : json());
    latencies.push_back(rate.operations > 0 ? json(std::llround(rate.total_us / rate.operations)) : json());
  }
  return {{"operations_per_second", std::move(operations)},
          {"bytes_per_second", std::move(bytes)},
          {"latency_us", std::move(latencies)}};
}

nlohmann::json space_series(const std::vector<ClusterSlot>& sums, uint64_t ClusterSlot::* member) {
  using nlohmann::json;
  json values = json::array();
  for (const ClusterSlot& slot : sums) values.push_back(slot.is_covered ? json(slot.*member) : json());
  return values;
}

}  // namespace

nlohmann::json history_series(std::span<const std::vector<HistorySlot>> nodes, int64_t first, int64_t count,
                              std::span<Flow Load::* const> flows) {
  std::vector<ClusterSlot> sums(static_cast<size_t>(count));
  for (const std::vector<HistorySlot>& slots : nodes) add_node_slots(sums, slots, first, flows);
  return {{"read", traffic_series(sums, &ClusterSlot::read)},
          {"write", traffic_series(sums, &ClusterSlot::write)},
          {"used_bytes", space_series(sums, &ClusterSlot::used_bytes)},
          {"usable_bytes", space_series(sums, &ClusterSlot::usable_bytes)}};
}

}  // namespace cairn::admin
