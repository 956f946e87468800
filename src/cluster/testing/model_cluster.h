// ModelCluster: a cluster without I/O for tests of the planner. Its groups and its etcd obey the map a step at a time,
// as the real ones do, and it checks the planner's invariants at each change of the map.
//
// Faults: nodes that are down, devices and etcd members that have failed. Leaders always know the newest map; stale
// ones are the simulator's subject.
#pragma once

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "base/units.h"
#include "cluster/map_changes.h"
#include "cluster/planner/planner.h"
#include "cluster/pool_changes.h"
#include "control/pools.h"

namespace cairn::cluster {

class ModelCluster {
 public:
  static Id128 node_id(uint32_t node) { return Id128{{static_cast<uint8_t>(node + 1)}}; }

  ModelCluster(uint32_t groups, uint32_t replicas, uint32_t shards = 2, uint64_t shard_bytes = kGiB)
      : voters_(groups, {0}) {
    map = *control::make_single_node_map(Id128{{0xcc}}, entry_of(0), {new_device(0, shards, shard_bytes)}, groups);
    map = with_new_etcd(map, entry_of(0));
    map.replicas = replicas;
    etcd_ = {{.id = 1, .name = "0", .peer = entry_of(0).etcd_peer}};
  }

  void add_node(uint32_t shards = 2, uint64_t shard_bytes = kGiB) {
    const uint32_t node = nodes_++;
    EXPECT_TRUE(register_node(map, entry_of(node), {new_device(node, shards, shard_bytes)}));
  }
  Id128 add_device(uint32_t node, uint32_t shards = 2) {
    control::DeviceEntry device = new_device(node, shards, kGiB);
    device.first_shard = map.next_shard(device.node);
    map.devices.push_back(device);
    return device.id;
  }

  // As the operator's command does it.
  Errc apply(const Result<MapChange>& change) {
    if (!change) return change.code();
    control::ClusterMap next = map;
    ++next.epoch;
    EXPECT_TRUE((*change)(next));
    take(next);
    return Errc::ok;
  }
  void split(uint32_t group) {
    control::ClusterMap next = map;
    control::split_group(next, engine::GroupId(group));
    ++next.epoch;
    take(next);
  }
  uint64_t bytes_of(uint32_t group) const {
    if (group < contents.size()) return contents[group].bytes;
    if (pool_bytes == 0) return group_bytes;
    return static_cast<uint64_t>(share_of(map, engine::GroupId(group)) * static_cast<double>(pool_bytes));
  }

  Survey survey() const {
    Survey seen{.map = map, .etcd = {.members = etcd_}, .unix_s = unix_s};
    for (const control::NodeEntry& node : map.nodes) {
      if (const auto away = down.find(node.id); away != down.end()) {
        const NodeState state =
            away->second >= seen.rebuild_after && !node.in_maintenance() ? NodeState::out : NodeState::down;
        seen.nodes[node.id] = {.state = state, .silent_for = away->second};
      } else {
        seen.nodes[node.id] = {.state = NodeState::up, .report = NodeReport{.epoch = map.epoch}};
        seen.nodes[node.id].report->etcd_failing = etcd_fails.contains(node.id);
      }
    }
    UsedBytes used;
    for (uint32_t group = 0; group < map.group_count(); ++group) {
      for (const auto& place : map.groups[group].replicas) used[{place.device, place.shard}] += bytes_of(group);
    }
    for (const control::DeviceEntry& device : map.devices) add_shards(device, used, seen.nodes[device.node].report);
    for (uint32_t group = 0; group < map.group_count(); ++group) add_leader(group, seen);
    return seen;
  }

  // One round of the controller, and then of the groups. False: nothing changed.
  bool step() {
    const Survey seen = survey();
    const Plan next = (splits_groups ? plan : plan_placement)(seen, assess(seen));
    if (next.map) take(*next.map);
    const size_t removed = std::erase_if(etcd_, [&](auto& member) { return next.stray_etcd_member == member.id; });
    if (removed > 0) EXPECT_TRUE(etcd_has_quorum());
    const bool obeyed = obey();
    return next.map || removed > 0 || obeyed;
  }
  void settle() {
    for (int round = 0; round < 2000; ++round) {
      if (!step()) return;
    }
    ADD_FAILURE() << "the planner never comes to rest";
  }

  uint32_t replicas_on(const Id128& node_or_device) const {
    uint32_t count = 0;
    for (const control::GroupEntry& group : map.groups) {
      for (const auto& place : group.replicas)
        count += place.device == node_or_device || node_of(place) == node_or_device;
    }
    return count;
  }
  uint32_t led_by(const Id128& node) const {
    return static_cast<uint32_t>(
        std::ranges::count_if(map.groups, [&](auto& group) { return node_of(group.replicas.front()) == node; }));
  }
  size_t etcd_members() const { return etcd_.size(); }

  control::ClusterMap map;
  std::map<Id128, Duration> down;    // nodes, and for how long
  std::map<Id128, Duration> failed;  // devices
  std::set<Id128> etcd_fails;        // nodes whose member ends at each start
  uint64_t unix_s = 0;
  uint64_t group_bytes = kMiB;
  uint64_t pool_bytes = 0;  // if set, each group has its share of this instead
  struct Content {
    uint64_t bytes = 0;
    control::GroupUsage usage{};
  };
  std::vector<Content> contents;  // by group; if set, instead of both
  uint64_t copied_bytes = 0;
  bool copies_finish = true;
  bool splits_groups = true;
  bool copies_locally = false;  // the test expects a node to have two replicas of a group, even outside a move
  uint32_t copies = 0;          // replicas that were added
  size_t fewest_working = 100;  // voters of any group, after a change of membership

 private:
  using UsedBytes = std::map<std::pair<Id128, uint32_t>, uint64_t>;  // by device and shard

  static control::NodeEntry entry_of(uint32_t node) {
    const std::string host = "127.0.0." + std::to_string(node + 1);
    return {.id = node_id(node),
            .name = "n" + std::to_string(node),
            .address = host + ":7400",
            .etcd_client = host + ":7401",
            .etcd_peer = host + ":7402"};
  }
  control::DeviceEntry new_device(uint32_t node, uint32_t shards, uint64_t shard_bytes) {
    const Id128 id{{0xdd, static_cast<uint8_t>(shard_bytes_.size())}};
    shard_bytes_[id] = shard_bytes;
    return {.id = id, .node = node_id(node), .shards = shards};
  }
  Id128 node_of(const control::ReplicaEntry& place) const { return map.find_device(place.device)->node; }
  static uint32_t member_at(const control::GroupEntry& entry, size_t i) {
    return entry.replicated() ? entry.members[i] : 0;
  }

  std::set<uint32_t> working(uint32_t group) const {
    const control::GroupEntry& entry = map.groups[group];
    std::set<uint32_t> members;
    for (size_t i = 0; i < entry.replicas.size(); ++i) {
      if (down.contains(node_of(entry.replicas[i])) || failed.contains(entry.replicas[i].device)) continue;
      members.insert(member_at(entry, i));
    }
    return members;
  }
  size_t working_of(uint32_t group, const std::set<uint32_t>& voters) const {
    return static_cast<size_t>(std::ranges::count_if(working(group), [&](uint32_t m) { return voters.contains(m); }));
  }
  bool has_quorum(uint32_t group, const std::set<uint32_t>& voters) const {
    return 2 * working_of(group, voters) > voters.size();
  }

  bool etcd_has_quorum() const {
    const auto works = [this](const EtcdMember& member) {
      const auto node = std::ranges::find(map.nodes, member.peer, &control::NodeEntry::etcd_peer);
      return node != map.nodes.end() && !down.contains(node->id) && !etcd_fails.contains(node->id);
    };
    return 2 * std::ranges::count_if(etcd_, works) > std::ranges::count(etcd_, false, &EtcdMember::learner);
  }

  void add_shards(const control::DeviceEntry& device, UsedBytes& used, std::optional<NodeReport>& report) const {
    for (uint32_t number = 0; report && number < device.shards; ++number) {
      ShardReport shard{.place = {device.id, number}, .total_bytes = shard_bytes_.at(device.id)};
      shard.used_bytes = used[{device.id, number}];
      if (failed.contains(device.id)) {
        shard.problem = "io_error";
        shard.failed_for = failed.at(device.id);
      }
      report->shards.push_back(shard);
    }
  }
  void add_position(uint32_t group, Survey& seen) const {
    const control::GroupEntry& entry = map.groups[group];
    const control::ReplicaEntry& owner = entry.replicas.front();
    if (down.contains(node_of(owner)) || failed.contains(owner.device)) return;
    const FragmentReport fragments{
        .placed = entry.placed, .checking = false, .behind = entry.rebuilding && !copies_finish};
    seen.nodes[node_of(owner)].report->replicas.push_back({.group = group,
                                                           .bytes = bytes_of(group),
                                                           .leads = true,
                                                           .membership_committed = true,
                                                           .voters = {0},
                                                           .in_sync = {0},
                                                           .fragments = fragments});
  }
  void add_leader(uint32_t group, Survey& seen) const {
    if (map.is_coded(engine::GroupId(group))) return add_position(group, seen);
    if (!has_quorum(group, voters_[group])) return;
    const control::GroupEntry& entry = map.groups[group];
    const std::set<uint32_t> alive = working(group);
    const std::vector<uint32_t> voters(voters_[group].begin(), voters_[group].end());
    for (size_t i = 0; i < entry.replicas.size(); ++i) {
      const uint32_t member = member_at(entry, i);
      if (!alive.contains(member) || !voters_[group].contains(member)) continue;
      seen.nodes[node_of(entry.replicas[i])].report->replicas.push_back(
          {.group = group,
           .member = member,
           .bytes = bytes_of(group),
           .leads = true,
           .membership_committed = true,
           .voters = voters,
           .in_sync = voters,
           .usage = group < contents.size() ? contents[group].usage : control::GroupUsage()});
      return;
    }
  }

  void take(const control::ClusterMap& next) {
    ASSERT_TRUE(next.check()) << next.check().error().message();
    EXPECT_EQ(next.epoch, map.epoch + 1);
    for (uint32_t group = 0; group < next.group_count(); ++group) {
      const control::GroupEntry& entry = next.groups[group];
      if (group >= map.group_count()) {
        EXPECT_EQ(entry.epoch, next.epoch);
        used_[group] = {entry.members.begin(), entry.members.end()};
        voters_.push_back(entry.split_epoch != 0 ? voters_[entry.parent.value] : used_[group]);
        continue;
      }
      if (entry != map.groups[group]) EXPECT_EQ(entry.epoch, next.epoch);
      if (!entry.replicated()) continue;
      if (!map.groups[group].replicated()) {
        EXPECT_EQ(entry.founders, 1U);
        voters_[group] = used_[group] = {1};
      }
      std::set<Id128> nodes;
      for (size_t i = 0; i < entry.replicas.size(); ++i) {
        const bool is_second = !nodes.insert(next.find_device(entry.replicas[i].device)->node).second;
        EXPECT_TRUE(!is_second || copies_locally || entry.replaced != 0 ||
                    next.rule_of(engine::GroupId(group)).domain == control::FailureDomain::device)
            << "twice on a node";
        const uint32_t member = entry.members[i];
        if (member == 1 || std::ranges::count(map.groups[group].members, member) > 0) continue;
        EXPECT_TRUE(used_[group].insert(member).second) << "a member number is used again";
        ++copies;
        copied_bytes += bytes_of(group);
      }
      for (const uint32_t voter : voters_[group])
        EXPECT_EQ(std::ranges::count(entry.members, voter), 1) << "a voter is erased";
    }
    map = next;
  }

  bool obey() {
    bool changed = false;
    for (uint32_t group = 0; group < map.group_count(); ++group) {
      const control::GroupEntry& entry = map.groups[group];
      std::set<uint32_t> wanted(entry.members.begin(), entry.members.end());
      for (const uint32_t member : entry.leaving) wanted.erase(member);
      if (!entry.replicated() || wanted == voters_[group] || !has_quorum(group, voters_[group])) continue;
      const auto is_ready = [&](uint32_t member) {
        return voters_[group].contains(member) || (copies_finish && working(group).contains(member));
      };
      if (!std::ranges::all_of(wanted, is_ready)) continue;
      EXPECT_TRUE(has_quorum(group, wanted)) << "the change costs group " << group << " its quorum";
      fewest_working = std::min(fewest_working, working_of(group, wanted));
      voters_[group] = wanted;
      changed = true;
    }
    for (const control::NodeEntry& node : map.nodes) {
      if (!node.runs_etcd || down.contains(node.id) || std::ranges::count(etcd_, node.etcd_peer, &EtcdMember::peer) > 0)
        continue;
      etcd_.push_back(
          {.id = ++last_etcd_id_, .name = node.name, .peer = node.etcd_peer, .learner = etcd_fails.contains(node.id)});
      changed = true;
    }
    return changed;
  }

  std::map<Id128, uint64_t> shard_bytes_;  // by device
  uint32_t nodes_ = 1;
  std::vector<std::set<uint32_t>> voters_;  // by group, as committed
  std::map<uint32_t, std::set<uint32_t>> used_;
  std::vector<EtcdMember> etcd_;
  uint64_t last_etcd_id_ = 1;
};

// At rest, with so many nodes of one size.
inline ModelCluster cluster_of(uint32_t nodes, uint32_t groups = 32, uint32_t replicas = 3) {
  ModelCluster model(groups, replicas);
  for (uint32_t node = 1; node < nodes; ++node) model.add_node();
  model.splits_groups = false;
  model.settle();
  model.splits_groups = true;
  model.copies = 0;
  model.copied_bytes = 0;
  model.fewest_working = 100;
  return model;
}

}  // namespace cairn::cluster
