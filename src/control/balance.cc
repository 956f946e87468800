#include "control/balance.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/assert.h"

namespace cairn::control {
namespace {

struct DeviceLoad {
  const DeviceEntry* entry = nullptr;
  uint64_t total = 0;
  uint64_t weight = 0;  // of its groups
  bool accepts = false;

  double fill(uint64_t more = 0) const {
    return static_cast<double>(weight + more) / static_cast<double>(std::max<uint64_t>(total, 1));
  }
};

class Planner {
 public:
  Planner(const ClusterMap& map, const Load& load) : map_(map), load_(load) {
    uint64_t total = 0;
    for (const Load::Shard& shard : load.shards) total += shard.total_bytes;
    base_weight_ = total / std::max<uint64_t>(1, map.groups.size()) / 100 + 1;
    for (const DeviceEntry& entry : map.devices) {
      DeviceLoad device{.entry = &entry};
      for (const Load::Shard& shard : load.shards) {
        if (shard.place.device != entry.id) continue;
        device.total += shard.total_bytes;
        device.accepts = device.accepts || (shard.healthy && !entry.draining);
      }
      for (uint32_t group = 0; group < map.group_count(); ++group) {
        if (place_of(group).device == entry.id) device.weight += weight_of(group);
      }
      if (device.total > 0) devices_.push_back(device);
    }
  }

  Result<std::optional<Move>> drain() const {
    std::optional<uint32_t> stuck;
    for (const DeviceLoad& from : devices_) {
      if (!from.entry->draining) continue;
      // The largest first, while there is most room.
      for (const uint32_t group : groups_on(from.entry->id)) {
        if (const auto to = home_for(group)) return std::optional(Move{engine::GroupId(group), *to});
        if (!stuck) stuck = group;
      }
    }
    if (!stuck) return std::optional<Move>();
    return Error(Errc::no_space,
                 fmt::format("group {} ({} MiB) fits on no shard of the other devices: add a device, or delete data",
                             *stuck, copy_bytes(*stuck) >> 20));
  }

  std::optional<Move> balance() const {
    const auto by_fill = [](const DeviceLoad& a, const DeviceLoad& b) { return a.fill() < b.fill(); };
    std::vector<DeviceLoad> able;
    std::ranges::copy_if(devices_, std::back_inserter(able), &DeviceLoad::accepts);
    if (able.size() < 2) return std::nullopt;
    const DeviceLoad& from = *std::ranges::max_element(able, by_fill);
    const DeviceLoad& to = *std::ranges::min_element(able, by_fill);
    std::optional<Move> best;
    double best_fill = from.fill();  // of the fuller one afterwards
    for (uint32_t group = 0; group < map_.group_count(); ++group) {
      if (place_of(group).device != from.entry->id || is_pinned(group)) continue;
      const uint64_t weight = weight_of(group);
      DeviceLoad rest = from;
      rest.weight -= weight;
      // The other one must stay clearly emptier than this one was: what isn't worth it stays, and nothing comes back.
      if (to.fill(weight) > from.fill() * 0.95) continue;
      const double fill = std::max(rest.fill(), to.fill(weight));
      if (fill >= best_fill) continue;
      if (const auto place = roomiest(to, group)) {
        best = Move{engine::GroupId(group), *place};
        best_fill = fill;
      }
    }
    return best;
  }

 private:
  const ReplicaEntry& place_of(uint32_t group) const { return map_.groups[group].replicas.front(); }
  bool is_pinned(uint32_t group) const { return group < load_.pinned.size() && load_.pinned[group]; }
  uint64_t weight_of(uint32_t group) const { return load_.group_bytes[group] + base_weight_; }

  uint64_t copy_bytes(uint32_t group) const {
    return std::max(load_.group_bytes[group], group < load_.copy_bytes.size() ? load_.copy_bytes[group] : 0);
  }

  // Those that can move, the largest first.
  std::vector<uint32_t> groups_on(const Id128& device) const {
    std::vector<uint32_t> groups;
    for (uint32_t group = 0; group < map_.group_count(); ++group) {
      if (place_of(group).device == device && !is_pinned(group)) groups.push_back(group);
    }
    std::ranges::sort(groups, {},
                      [&](uint32_t group) { return std::pair(UINT64_MAX - load_.group_bytes[group], group); });
    return groups;
  }

  // On the device that is emptiest with it.
  std::optional<ReplicaEntry> home_for(uint32_t group) const {
    std::vector<const DeviceLoad*> targets;
    for (const DeviceLoad& device : devices_) {
      if (device.accepts) targets.push_back(&device);
    }
    // Of equal ones the first in the map.
    std::ranges::sort(targets, {}, [&](const DeviceLoad* device) {
      return std::pair(device->fill(weight_of(group)), device - devices_.data());
    });
    for (const DeviceLoad* to : targets) {
      if (const auto place = roomiest(*to, group)) return place;
    }
    return std::nullopt;
  }

  // The shard of the device with the fewest groups, then the most room, where this one fits with a little to spare.
  std::optional<ReplicaEntry> roomiest(const DeviceLoad& device, uint32_t group) const {
    const Load::Shard* best = nullptr;
    size_t best_groups = 0;
    for (const Load::Shard& shard : load_.shards) {
      if (shard.place.device != device.entry->id || !shard.healthy) continue;
      const uint64_t needed = copy_bytes(group);
      if (needed > 0 && needed + needed / 16 + shard.total_bytes / 32 > shard.free_bytes) continue;
      const auto groups = static_cast<size_t>(std::ranges::count_if(
          map_.groups, [&](const GroupEntry& entry) { return entry.replicas.front() == shard.place; }));
      if (best != nullptr &&
          (groups > best_groups || (groups == best_groups && shard.free_bytes <= best->free_bytes))) {
        continue;
      }
      best = &shard;
      best_groups = groups;
    }
    return best == nullptr ? std::nullopt : std::optional(best->place);
  }

  const ClusterMap& map_;
  const Load& load_;
  uint64_t base_weight_ = 0;
  std::vector<DeviceLoad> devices_;
};

}  // namespace

Result<std::optional<Move>> next_move(const ClusterMap& map, const Load& load) {
  ASSERT(load.group_bytes.size() == map.groups.size());
  const Planner planner(map, load);
  auto drain = planner.drain();
  if (drain && *drain) return drain;
  if (const auto balance = planner.balance()) return balance;
  return drain;
}

Result<std::vector<Move>> homes_after_loss(const ClusterMap& map, const Load& load, const Id128& lost) {
  struct Home {
    const Load::Shard* shard;
    size_t groups;
  };
  std::vector<Home> homes;
  for (const Load::Shard& shard : load.shards) {
    const DeviceEntry* device = map.find_device(shard.place.device);
    if (device == nullptr || device->id == lost || device->draining || !shard.healthy) continue;
    const auto here = [&](const GroupEntry& entry) { return entry.replicas.front() == shard.place; };
    homes.push_back({&shard, static_cast<size_t>(std::ranges::count_if(map.groups, here))});
  }
  if (homes.empty()) return Error(Errc::no_space, "there is no other device that accepts writes: add one first");
  std::vector<Move> moves;
  for (uint32_t group = 0; group < map.group_count(); ++group) {
    if (map.groups[group].replicas.front().device != lost) continue;
    // Of those with the fewest groups the roomiest.
    Home& home = *std::ranges::min_element(
        homes, {}, [](const Home& home) { return std::pair(home.groups, UINT64_MAX - home.shard->free_bytes); });
    ++home.groups;
    moves.push_back({engine::GroupId(group), home.shard->place});
  }
  return moves;
}

}  // namespace cairn::control
