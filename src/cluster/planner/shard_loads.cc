#include "cluster/planner/shard_loads.h"

#include <algorithm>
#include <bit>
#include <limits>

#include "base/assert.h"

namespace cairn::cluster {
namespace {

// Copies stop this far before a shard is full, so that clients can still write.
constexpr uint64_t kKeptFreePercent = 5;

// Rounded to about 3 %, so that devices of nearly one size tie and nothing moves for the difference.
double weight_of(uint64_t bytes) {
  const int dropped = std::max(0, static_cast<int>(std::bit_width(bytes)) - 6);
  return static_cast<double>(bytes >> dropped << dropped);
}

}  // namespace

ShardLoads::ShardLoads(const Survey& survey) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    const auto& report = survey.nodes.at(node.id).report;
    if (!report || node.draining || node.removing) continue;
    for (const ShardReport& shard : report->shards) {
      const control::DeviceEntry* device = survey.map.find_device(shard.place.device);
      if (device == nullptr || device->node != node.id || shard.place.shard >= device->shards) continue;
      if (device->draining || !shard.problem.empty() || shard.total_bytes == 0) continue;
      const uint64_t kept = shard.total_bytes / 100 * kKeptFreePercent;
      const double weight = weight_of(shard.total_bytes);
      shards_[{shard.place.device, shard.place.shard}] = {
          .node = node.id,
          .bin = {.weight = weight},
          .room_bytes = shard.free_bytes() - std::min(shard.free_bytes(), kept)};
      nodes_[node.id].weight += weight;
    }
  }
}

void ShardLoads::add(const control::ReplicaEntry& place, uint64_t missing_bytes) {
  const auto found = shards_.find({place.device, place.shard});
  if (found == shards_.end()) return;
  ShardBin& shard = found->second;
  ++shard.bin.replicas;
  ++nodes_.at(shard.node).replicas;
  shard.room_bytes -= std::min(shard.room_bytes, missing_bytes);
}

void ShardLoads::remove(const control::ReplicaEntry& place) {
  const auto found = shards_.find({place.device, place.shard});
  if (found == shards_.end()) return;
  ASSERT(found->second.bin.replicas > 0);
  --found->second.bin.replicas;
  --nodes_.at(found->second.node).replicas;
}

ShardLoads::Load ShardLoads::load(const control::ReplicaEntry& place, uint32_t more) const {
  const auto found = shards_.find({place.device, place.shard});
  if (found == shards_.end()) return {.shard = std::numeric_limits<double>::infinity()};
  const auto of = [more](const Bin& bin) { return (bin.replicas + more) / bin.weight; };
  return {.shard = of(found->second.bin), .node = of(nodes_.at(found->second.node))};
}

std::optional<control::ReplicaEntry> ShardLoads::best(uint64_t bytes, const Filter& allowed) const {
  std::optional<control::ReplicaEntry> chosen;
  Load least;
  for (const auto& [key, shard] : shards_) {
    const control::ReplicaEntry place{.device = key.first, .shard = key.second};
    if (shard.room_bytes <= bytes || !allowed(shard.node, place)) continue;
    const Load after = load(place, 1);
    if (chosen && after >= least) continue;
    chosen = place;
    least = after;
  }
  return chosen;
}

}  // namespace cairn::cluster
