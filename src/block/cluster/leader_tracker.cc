#include "block/cluster/leader_tracker.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/assert.h"
#include "control/windows.h"
#include "reactor/scope.h"

namespace cairn::block {
namespace {

constexpr size_t kLeaderQuestionsPerPoll = 256;
constexpr Duration kLeaderQuestionTimeout = seconds(1);

uint16_t majority_gateway(const control::ClusterMap& map, std::span<const uint16_t> gateways, control::PoolId pool,
                          engine::Window window) {
  const auto groups = control::groups_of_window(map, pool, window);
  if (groups.size() == 1) return gateways[groups.front().value];
  const engine::HashRange whole = engine::range_of_window(window);
  std::map<uint16_t, uint64_t> led_hashes;
  for (const engine::GroupId group : groups) {
    const engine::HashRange range = map.groups[group.value].range;
    uint64_t& led = led_hashes[gateways[group.value]];
    led += std::min(range.last, whole.last) - std::max(range.first, whole.first) + 1;
    if (2 * led > whole.size()) return gateways[group.value];
  }
  return 0;
}

}  // namespace

WindowLeaders find_window_leaders(const control::ClusterMap& map, std::span<const uint16_t> gateways) {
  ASSERT(gateways.size() == map.groups.size());
  std::vector<WindowLeaders::Run> runs;
  for (size_t number = 0; number < map.pools.size(); ++number) {
    const control::PoolId pool(static_cast<uint8_t>(number));
    if (map.code_of(pool)) continue;
    uint32_t next = 0;
    for (const engine::GroupId group : map.pools[number].groups) {
      // A run can begin only at the window in which a group begins, or at the one after it.
      const uint32_t first = control::window_of_hash(map.groups[group.value].range.first);
      for (next = std::max(next, first); next <= std::min<uint32_t>(first + 1, UINT16_MAX); ++next) {
        const auto window = static_cast<engine::Window>(next);
        const uint16_t gateway = majority_gateway(map, gateways, pool, window);
        if (runs.empty() || runs.back().gateway != gateway) runs.push_back({window_key(pool, window), gateway});
      }
    }
  }
  return WindowLeaders(std::move(runs));
}

Task<std::optional<WindowLeaders>> LeaderTracker::poll(const Catalog* catalog, NodeGateways gateways,
                                                       CancelToken cancel) {
  const bool is_new_map = map_epoch_ != client_.map().epoch || gateways_ != gateways;
  gateways_ = std::move(gateways);
  if (is_new_map) read_map();
  if (is_new_map || volume_count_ != catalog->volumes.size()) read_catalog(*catalog);

  Scope questions(loop_);
  for (size_t i = 0; i < groups_.size() && questions.running() < kLeaderQuestionsPerPoll; ++i) {
    next_asked_ = (next_asked_ + 1) % static_cast<uint32_t>(groups_.size());
    const Group& group = groups_[next_asked_];
    if (group.has_volumes && !group.confirmed) questions.spawn(&LeaderTracker::ask, this, next_asked_, cancel);
  }
  co_await questions.join();
  // If a group has been split meanwhile, the next poll reads the new map.
  if (groups_.size() != client_.map().groups.size() || !std::exchange(changed_, false)) co_return std::nullopt;

  std::vector<uint16_t> by_group;
  by_group.reserve(groups_.size());
  for (const Group& group : groups_) {
    const auto found = gateways_.find(group.has_volumes ? group.leader : group.preferred);
    by_group.push_back(found == gateways_.end() ? uint16_t{0} : found->second);
  }
  co_return find_window_leaders(client_.map(), by_group);
}

void LeaderTracker::read_map() {
  const control::ClusterMap& map = client_.map();
  map_epoch_ = map.epoch;
  std::map<Id128, Id128> node_of_device;
  for (const control::DeviceEntry& device : map.devices) node_of_device[device.id] = device.node;
  std::set<Id128> absent;
  for (const control::NodeEntry& node : map.nodes) {
    if (node.in_maintenance() || !gateways_.contains(node.id)) absent.insert(node.id);
  }
  groups_.resize(map.groups.size());
  for (size_t number = 0; number < groups_.size(); ++number) {
    const control::GroupEntry& entry = map.groups[number];
    if (entry.replicas.empty()) continue;
    Group& group = groups_[number];
    group.preferred = node_of_device[entry.replicas.front().device];
    if (!group.has_volumes) group.leader = group.preferred;
    // A node that is about to give up the group may still lead it for a while.
    group.in_transition = absent.contains(group.preferred) || !entry.leaving.empty();
    if (std::exchange(group.epoch, entry.epoch) != entry.epoch || group.in_transition) group.confirmed = false;
  }
}

void LeaderTracker::read_catalog(const Catalog& catalog) {
  changed_ = true;
  volume_count_ = catalog.volumes.size();
  for (Group& group : groups_) group.has_volumes = false;
  for (const auto& [name, volume] : catalog.volumes) {
    const auto window = volume.layer.window();
    if (!window) continue;
    for (const engine::GroupId group : control::groups_of_window(client_.map(), volume.layer.pool(), *window))
      groups_.at(group.value).has_volumes = true;
  }
}

Task<void> LeaderTracker::ask(uint32_t number, CancelToken cancel) {
  const engine::GroupId id(number);
  // This is the cheapest call that only a leader serves, and it leaves the client's route at that leader.
  const client::CallContext call{.deadline = loop_.now() + kLeaderQuestionTimeout, .cancel = cancel};
  if (!co_await client_.lease_check(id, std::vector<Id128>(1), call)) co_return;
  const auto leader = client_.presumed_leader(id);
  if (!leader) co_return;
  Group& group = groups_[number];
  changed_ |= std::exchange(group.leader, leader->node) != leader->node;
  group.confirmed = group.leader == group.preferred && !group.in_transition;
}

}  // namespace cairn::block
