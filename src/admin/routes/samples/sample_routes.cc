// The routes that measure for a moment: the busiest volumes and buckets, and where a volume's latency comes from.

#include <algorithm>
#include <cmath>
#include <map>
#include <utility>
#include <vector>

#include "admin/message.h"
#include "admin/monitoring/monitor.h"
#include "admin/node_view.h"
#include "admin/peers/fan_out.h"
#include "admin/peers/peer_responder.h"
#include "admin/requests/json_response.h"
#include "admin/routes/groups.h"
#include "block/edit_steps.h"
#include "reactor/loop.h"
#include "reactor/task.h"

namespace cairn::admin {
namespace {

constexpr size_t kBusiestShown = 10;

double per_sampled_second(uint64_t count) { return static_cast<double>(count) / kSampleTime.seconds(); }

uint64_t mean_us(uint64_t total_us, uint64_t operations) { return operations == 0 ? 0 : total_us / operations; }

// What a volume has done between two reports.
struct VolumeGain {
  Flow flow{};
  uint64_t waited_us = 0;

  uint64_t operations() const { return flow.read.operations + flow.write.operations; }
};

VolumeGain gain_of(const block::Activities& before, const block::Activities& after, Id128 volume) {
  const auto activity = [volume](const block::Activities& all) {
    const auto found = all.volumes.find(volume);
    return found == all.volumes.end() ? block::Activity{} : found->second;
  };
  const block::Activity first = activity(before);
  const block::Activity last = activity(after);
  return {.flow = flow_of(last).since(flow_of(first)),
          .waited_us = last.waited_us - std::min(first.waited_us, last.waited_us)};
}

json rates_json(const Traffic& traffic, Duration time) {
  return {{"operations_per_second", std::round(static_cast<double>(traffic.operations) / time.seconds() * 10) / 10},
          {"bytes_per_second", std::llround(static_cast<double>(traffic.bytes) / time.seconds())},
          {"latency_us", mean_us(traffic.total_us, traffic.operations)}};
}

// The gateways know the whole and the replicas their parts; the rest is the way between them.
json latency_json(const Traffic& traffic, Duration time, const replica::LatencyParts& parts, uint64_t limit_us) {
  json out = rates_json(traffic, time);
  out["parts"] = nullptr;
  if (traffic.operations == 0 || parts.operations == 0) return out;
  const uint64_t queue_us = mean_us(parts.queue_us, parts.operations);
  const uint64_t replication_us = mean_us(parts.replication_us, parts.operations);
  const uint64_t device_us = mean_us(parts.device_us, parts.operations);
  const uint64_t whole_us = mean_us(traffic.total_us, traffic.operations);
  out["parts"] = {{"limit_us", limit_us},
                  {"queue_us", queue_us},
                  {"network_us", whole_us - std::min(whole_us, queue_us + replication_us + device_us)},
                  {"replication_us", replication_us},
                  {"device_us", device_us}};
  return out;
}

// The first by operations, and the first by bytes: a backup and a database are busy in different ways.
template <typename Item, typename Operations, typename Bytes>
void keep_busiest(std::vector<Item>& items, Operations operations, Bytes bytes) {
  std::ranges::sort(items, std::greater<>(), operations);
  if (items.size() <= kBusiestShown) return;
  std::ranges::sort(items.begin() + kBusiestShown / 2, items.end(), std::greater<>(), bytes);
  items.resize(kBusiestShown);
  std::ranges::sort(items, std::greater<>(), operations);
}

JsonTask busiest_volumes(const Call& call) {
  block::VolumeManager& volumes = call.api.node.volumes();
  const Time began = call.api.clock.now();
  const block::Activities before = co_await volumes.activity();
  (void)co_await call.api.clock.sleep(kSampleTime);
  const Duration time = call.api.clock.now() - began;
  const block::Activities after = co_await volumes.activity();

  using Named = std::pair<std::string, VolumeGain>;
  std::vector<Named> busy;
  for (const auto& [id, activity] : after.volumes) {
    const VolumeGain gain = gain_of(before, after, id);
    const block::VolumeRecord* volume = gain.operations() == 0 ? nullptr : volumes.catalog().find(id);
    if (volume != nullptr && !block::is_staged(*volume)) busy.emplace_back(volume->name, gain);
  }
  const size_t active = busy.size();
  keep_busiest(
      busy, [](const Named& one) { return one.second.operations(); },
      [](const Named& one) { return one.second.flow.read.bytes + one.second.flow.write.bytes; });
  json list = json::array();
  for (const auto& [name, gain] : busy) {
    list.push_back(
        {{"name", name}, {"read", rates_json(gain.flow.read, time)}, {"write", rates_json(gain.flow.write, time)}});
  }
  co_return json{{"volumes", std::move(list)}, {"active", active}};
}

JsonTask busiest_buckets(const Call& call) {
  json silent = json::array();
  std::map<std::string, objects::BucketCounts> sums;
  for (const Sample& sample :
       decode_responses<Sample>(co_await call.api.fan_out.ask_each_node(call.request, kPeerSample,
                                                                        file::encode(std::vector<engine::ChunkId>())),
                                silent)) {
    for (const Sample::Bucket& bucket : sample.buckets) sums[bucket.name] += bucket.counts;
  }
  using Named = std::pair<std::string, objects::BucketCounts>;
  std::vector<Named> busy(sums.begin(), sums.end());
  keep_busiest(
      busy, [](const Named& one) { return one.second.requests; },
      [](const Named& one) { return one.second.received_bytes + one.second.sent_bytes; });
  json list = json::array();
  for (const auto& [name, counts] : busy) {
    list.push_back({{"name", name},
                    {"requests_per_second", per_sampled_second(counts.requests)},
                    {"received_bytes_per_second", std::llround(per_sampled_second(counts.received_bytes))},
                    {"sent_bytes_per_second", std::llround(per_sampled_second(counts.sent_bytes))},
                    {"latency_us", mean_us(counts.total_us, counts.requests)}});
  }
  co_return json{{"buckets", std::move(list)}, {"active", sums.size()}, {"silent", std::move(silent)}};
}

JsonTask volume_latency(const Call& call) {
  block::VolumeManager& volumes = call.api.node.volumes();
  CO_TRY(const block::VolumeRecord volume, block::find_volume(volumes.catalog(), call.name));
  std::vector<engine::ChunkId> layers;
  for (const block::LayerRecord& layer : volumes.catalog().chain(volume.layer)) layers.push_back(layer.id.chunk(0));

  const Time began = call.api.clock.now();
  const block::Activities before = co_await volumes.activity();
  json silent = json::array();
  Sample sum;
  for (const Sample& sample : decode_responses<Sample>(
           co_await call.api.fan_out.ask_each_node(call.request, kPeerSample, file::encode(layers)), silent)) {
    sum += sample;
  }
  const Duration time = std::max(call.api.clock.now() - began, microseconds(1));
  const VolumeGain gain = gain_of(before, co_await volumes.activity(), volume.id);
  const uint64_t limit_us = mean_us(gain.waited_us, gain.operations());
  co_return json{{"name", volume.name},
                 {"read", latency_json(gain.flow.read, time, sum.reads, limit_us)},
                 {"write", latency_json(gain.flow.write, time, sum.writes, limit_us)},
                 {"silent", std::move(silent)}};
}

}  // namespace

Flow flow_of(const block::Activity& activity) {
  const auto traffic = [&](block::Operation operation) {
    const block::OperationCounts& counts = activity.of(operation);
    return Traffic{counts.operations(), counts.bytes, counts.total_us};
  };
  return {traffic(block::Operation::read), traffic(block::Operation::write)};
}

std::vector<Route> sample_routes() {
  return {
      {"GET", "/v1/activity/busiest-volumes", kViewers, &busiest_volumes, Input::none, Trait::volumes},
      {"GET", "/v1/activity/busiest-buckets", kViewers, &busiest_buckets},
      {"GET", "/v1/volumes/{}/latency", kAllRoles, &volume_latency, Input::none, Trait::volumes},
  };
}

}  // namespace cairn::admin
