#include "node/faults/fault_detector.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "node/storage_node.h"

namespace cairn::node {
namespace {

constexpr Duration kDetectorInterval = milliseconds(500);
constexpr Duration kSystemReadInterval = seconds(1);
// Longer than the fault of another node holds up the system group, or a load balancer would drop every node.
constexpr Duration kNotServingAfter = seconds(12);
constexpr Duration kLatencyLifetime = seconds(30);

struct ReactorFindings {
  std::map<Id128, DeviceWatch::Sample> devices;
  std::set<Id128> suspects;
};

Task<Result<void>> visit_reactor(StorageNode* storage, bool demoted, ReactorFindings* found) {
  storage->set_demoted(demoted);
  found->suspects.merge(std::exchange(storage->groups().fitness().suspects, {}));
  for (const auto& [id, sample] : storage->device_watch().samples()) {
    DeviceWatch::Sample& worst = found->devices[id];
    worst = {std::max(worst.stalled_for, sample.stalled_for), std::max(worst.latency, sample.latency)};
  }
  co_return Result<void>();
}

}  // namespace

FaultDetector::FaultDetector(StorageNode& storage, const cluster::LinkWatch::Context& context)
    : storage_(storage),
      loop_(context.loop),
      node_(context.node),
      links_(context),
      demoted_gauge_(context.registry.gauge("cluster_node_demoted",
                                            "1 while this node leaves leadership to others because of a fault")),
      faulty_links_gauge_(
          context.registry.gauge("cluster_links_faulty", "Nodes that this node's probes reach slowly or not at all")),
      scope_(context.loop) {
  links_.register_with(storage.server());
}

const control::ClusterMap& FaultDetector::map() const { return storage_.groups().map(); }

bool FaultDetector::in_maintenance() const {
  const control::NodeEntry* self = map().find_node(node_);
  return self != nullptr && self->in_maintenance();
}

bool FaultDetector::is_demoted() const {
  return demotion_.is_demoted() || (in_maintenance() && !demotion_of_peers_.is_demoted()) ||
         storage_.is_visit_overdue();
}

void FaultDetector::start(OtherReactors others) {
  others_ = std::move(others);
  scope_.spawn(&FaultDetector::run, this);
  scope_.spawn(&FaultDetector::read_system_group, this);
}

Task<void> FaultDetector::close() {
  co_await scope_.close();
  co_await links_.close();
}

Task<void> FaultDetector::run() {
  do {
    if (map().nodes.size() == 1 && !is_demoted()) continue;
    links_.follow_map();
    decide();
    co_await visit_reactors();
  } while (co_await loop_.sleep(kDetectorInterval, scope_.token()));
}

Task<void> FaultDetector::visit_reactors() {
  ReactorFindings found;
  // Each group falls back on a node in maintenance by itself, since only its own replicas matter to it.
  const Step step = [&found, demoted = demotion_.is_demoted() || in_maintenance()](StorageNode& one) {
    return visit_reactor(&one, demoted, &found);
  };
  (void)co_await step(storage_);
  if (others_) co_await others_(step);
  for (const Id128& node : found.suspects) links_.suspect(node);
  note_devices(found.devices);
}

void FaultDetector::note_devices(const std::map<Id128, DeviceWatch::Sample>& samples) {
  std::erase_if(devices_, [&](const auto& item) { return !samples.contains(item.first); });
  Duration slowest{};
  for (const auto& [id, sample] : samples) {
    Device& device = devices_[id];
    device.stalled_for = sample.stalled_for;
    if (sample.latency > Duration{}) {
      device.latencies.add(sample.latency, links_.device_latency_of_peers());
      device.used_at = loop_.now();
    }
    if (device.used_at + kLatencyLifetime < loop_.now()) device.latencies = {};
    // With the latest too, so that a burst of load on all nodes makes none of them look slow.
    slowest = std::max({slowest, sample.latency, device.latencies.median().value_or(Duration{})});
  }
  links_.set_device_latency(slowest);
}

// With fewer replicas, a node may well serve alone.
bool FaultDetector::is_isolated() const {
  return links_.is_isolated() && map().find_group(control::kSystemGroup)->replicas.size() >= 3;
}

std::string FaultDetector::cause() const {
  if (map().nodes.size() == 1) return {};
  if (is_isolated()) return "it can't call any other node";
  if (links_.is_accused()) return "a node or client can't call it, or finds it slow";
  for (const auto& [id, device] : devices_) {
    if (device.stalled_for >= replica::kDeviceStalledAfter) return fmt::format("device {} stalls", id.to_string());
    if (device.latencies.is_slow()) return fmt::format("device {} is slow", id.to_string());
  }
  return {};
}

void FaultDetector::decide() {
  const bool was_demoted = demotion_.is_demoted();
  // Having started before the others is no fault.
  if (links_.has_reached_a_peer() && std::exchange(waits_for_peers_, false)) demotion_ = {};
  const std::string why = cause();
  demotion_.observe(!why.empty(), loop_.now());
  demotion_of_peers_.observe(in_maintenance() && links_.are_all_peers_accused(), loop_.now());
  const bool demoted = demotion_.is_demoted();
  if (demoted && !was_demoted) LOG(warn, "this node leaves leadership to others: {}", why);
  if (!demoted && was_demoted) LOG(info, "this node takes leadership again");
  demoted_gauge_.set(demoted ? 1 : 0);
  faulty_links_gauge_.set(std::ranges::count(links_.faults(), "", &cluster::LinkFault::client));
}

// Every service needs this group, and a real request finds any cause.
Task<void> FaultDetector::read_system_group() {
  client::CallContext call{.cancel = scope_.token()};
  do {
    call.deadline = loop_.now() + kSystemReadInterval;
    if (map().nodes.size() == 1 || co_await storage_.client().kv_get(control::kSystemGroup, "probe", call)) {
      served_at_ = loop_.now();
    }
  } while (co_await loop_.sleep_until(call.deadline, scope_.token()));
}

Result<void> FaultDetector::serves() const {
  if (map().nodes.size() == 1) return {};
  if (is_isolated() && is_demoted()) return Error(Errc::unavailable, "it can't call any other node");
  if (storage_.is_visit_overdue()) return Error(Errc::unavailable, "one of its reactors hangs");
  if (served_at_ + kNotServingAfter < loop_.now()) {
    return Error(Errc::unavailable, "it can't reach a quorum of the system group");
  }
  return {};
}

void FaultDetector::add_to(cluster::NodeReport& report) const {
  report.demoted = is_demoted();
  report.link_faults = links_.faults();
  report.heard_from = links_.heard_from();
  if (const Result<void> serving = serves(); !serving) report.not_serving = serving.error().message();
  for (cluster::ShardReport& shard : report.shards) {
    const auto device = devices_.find(shard.place.device);
    if (device == devices_.end() || !device->second.latencies.is_slow() || map().nodes.size() == 1) continue;
    shard.slow_latency = device->second.latencies.slow_median();
  }
}

}  // namespace cairn::node
