#include "cluster/health/node_problems.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cstdlib>
#include <set>
#include <string>
#include <vector>

#include "base/health_codes.h"
#include "base/units.h"
#include "cluster/health/count_of.h"
#include "cluster/links/link_problems.h"
#include "cluster/media_classes.h"
#include "cluster/recovery/divergence.h"
#include "cluster/recovery/hidden_writes.h"
#include "cluster/tolerance.h"
#include "control/pools.h"
#include "control/position_owners.h"

namespace cairn::cluster {
namespace {

// Far below the 15 minutes at which S3 signatures fail, far above a ping's error.
constexpr Duration kClockTolerance = seconds(5);
constexpr Duration kSignatureTolerance = seconds(900);

std::string cure_of_failed(const ShardReport& shard, const control::NodeEntry& node, bool is_redundant) {
  const std::string device = shard.place.device.to_string().substr(0, 8);
  const std::string replace =
      is_redundant ? fmt::format("cairn device add PATH --node {}, then cairn device remove {}", node.name, device)
                   : fmt::format("cairn device remove {} --lost, which discards its data", device);
  if (!shard.hangs) {
    return fmt::format("reattach or repair it, and restart that node if it stays unused; {}if it is lost: {}",
                       is_redundant ? "" : "if it is still readable, copy it to a new disk with dd and add that disk; ",
                       replace);
  }
  return "reset it, and it is used again; don't restart that node while the disk hangs; if it is lost, detach it so "
         "that its requests fail: " +
         replace;
}

// A corrupt shard serves nothing, but most of its fragments are usually intact.
std::string with_salvage(std::string cure, const control::ClusterMap& map, const ShardReport& shard,
                         const control::NodeEntry& node) {
  const auto is_coded = [](const control::PoolEntry& pool) { return pool.code && !pool.removed; };
  if (shard.hangs || !shard.corrupt || std::ranges::none_of(map.pools, is_coded)) return cure;
  if (control::owns_positions(map, shard.place.device, shard.place.shard))
    return fmt::format("{}; if objects are lost after that: cairn device salvage PATH --node {}", cure, node.name);
  return fmt::format("if objects are unreadable: cairn device salvage {} --node {}; {}",
                     shard.place.device.to_string().substr(0, 8), node.name, cure);
}

bool has_departing_replica(const control::ClusterMap& map, const control::ReplicaEntry& place) {
  for (engine::GroupId id; id.value < map.group_count(); ++id) {
    const control::GroupEntry& group = map.groups[id.value];
    if (group.replaced == 0 || group.members.size() <= map.rule_of(id).replicas) continue;
    for (size_t i = 0; i < group.members.size(); ++i) {
      if (group.members[i] == group.replaced && group.replicas[i] == place) return true;
    }
  }
  return false;
}

// A device of another class does not help a pool that selects the full device's class.
std::string cure_of_full(const control::ClusterMap& map, const ShardReport& shard, const control::NodeEntry& node) {
  const control::DeviceEntry* device = map.find_device(shard.place.device);
  const auto pool = std::ranges::find_if(map.pools, [device](const control::PoolEntry& one) {
    return device != nullptr && !one.removed && !one.device_class.empty() && one.device_class == device->device_class;
  });
  if (pool == map.pools.end())
    return fmt::format("delete data, or add a device: cairn device add PATH --node {}", node.name);
  std::string cure = fmt::format("delete data, or add a device of class '{}': cairn device add PATH --node {}",
                                 pool->device_class, node.name);
  // Only the two media classes are assigned automatically.
  if (pool->device_class != kSsdClass && pool->device_class != kHddClass)
    cure += fmt::format("; then: cairn device set DEVICE --class {}", pool->device_class);
  // The reverse would fill the SSDs.
  if (pool->device_class == kSsdClass && has_mixed_media(map))
    cure += fmt::format("; or use the hard disks too: cairn pool set {} --class any", pool->name);
  return cure;
}

void explain_devices(const Survey& survey, const control::NodeEntry& node, Health& health) {
  std::set<Id128> failed;
  std::set<Id128> slow;
  uint64_t damaged = 0;
  const ShardReport* fullest = nullptr;
  for (const ShardReport& shard : survey.nodes.at(node.id).report->shards) {
    damaged += shard.damaged_pages;
    const bool is_short = shard.problem.empty() && shard.free_bytes() < shard.total_bytes / 20;
    if (is_short && (fullest == nullptr || shard.free_bytes() < fullest->free_bytes())) fullest = &shard;
    const std::string device = shard.place.device.to_string().substr(0, 8);
    if (shard.problem.empty() && shard.slow_latency > Duration{} && !is_found_slow(survey, node.id) &&
        slow.insert(shard.place.device).second) {
      health.problems.emplace_back(
          health_code::kDeviceSlow,
          fmt::format("device {} of node {} is slow: a request takes {} ms", device, node.name,
                      shard.slow_latency.ms()),
          Duration{}, "it may be failing; its node leads no group that another node can lead",
          fmt::format(
              "replace it: cairn device add PATH --node {0}, then cairn device drain {1}, then cairn device remove {1}",
              node.name, device));
    }
    if (shard.problem.empty() || !failed.insert(shard.place.device).second) continue;
    health.problems.emplace_back(
        health_code::kDeviceFailed,
        fmt::format("device {} of node {} has failed: {}", device, node.name, shard.problem), shard.failed_for,
        "its replicas are offline",
        with_salvage(cure_of_failed(shard, node, health.is_redundant), survey.map, shard, node));
  }
  for (const ReplicaReport& replica : survey.nodes.at(node.id).report->replicas) {
    if (replica.problem.empty() || !failed.empty()) continue;
    health.problems.emplace_back(
        health_code::kReplicaFailed,
        fmt::format("group {} has failed on node {}: {}", replica.group, node.name, replica.problem),
        replica.failed_for, "that replica is offline",
        fmt::format("restart that node; if its device is full: cairn device add PATH --node {}", node.name));
    break;
  }
  if (damaged > 0) {
    health.healthy = false;
    health.problems.emplace_back(
        health_code::kCorruption, fmt::format("node {} has {}", node.name, count_of(damaged, "corrupt page")),
        Duration{},
        health.is_redundant ? "that data has one copy fewer until it is repaired" : "reads of that data fail",
        fmt::format("cairn check scrub --node {}; if pages stay corrupt, salvage any disk that was removed; overwrite "
                    "or delete what has no intact copy: cairn check lost",
                    node.name));
  }
  if (fullest != nullptr) {
    const bool refuses = fullest->free_bytes() < engine::kChunkBytes;
    health.healthy = health.healthy && !refuses;
    health.problems.emplace_back(
        health_code::kNearlyFull,
        fmt::format("device {} of node {} is {}", fullest->place.device.to_string().substr(0, 8), node.name,
                    refuses ? "full" : "nearly full"),
        Duration{}, refuses ? "writes are refused" : "writes will be refused",
        (has_departing_replica(survey.map, fullest->place) ? "wait while data moves off it; if it stays full, " : "") +
            cure_of_full(survey.map, *fullest, node));
  }
  if (const std::string& directory = survey.nodes.at(node.id).report->full_directory; !directory.empty()) {
    health.problems.emplace_back(
        health_code::kDataDirectoryFull,
        fmt::format("the file system of the data directory {} on node {} is nearly full", directory, node.name),
        Duration{}, "when it is full, that node's replicas and its etcd member stop", "free space on that file system");
  }
}

std::string cure_of_silent(const Survey& survey, const NodeSummary& node, const Outlook& outlook) {
  if (node.silent_for > seconds(2) && is_known_to_run(survey, node.entry.id))
    return "it runs: repair the network to it, or restart it if it hangs";
  // Without silence it responds to pings, and sends no report.
  const char* first = node.silent_for == Duration{} ? "restart it if it hangs," : "start it";
  const std::string if_lost =
      outlook.needs_recovery ? "cluster recover" : fmt::format("node remove {} --dead", node.entry.name);
  return fmt::format(
      "{} or repair its network; if only its disks are left, start a node from them: cairnd --data "
      "EMPTY_DIRECTORY --set device.path=DISKS; if it is lost: cairn {}",
      first, if_lost);
}

// Whether one of the node's groups could get its replica on another node.
bool has_spare_node(const Survey& survey, const NodeSummary& node) {
  return std::ranges::any_of(survey.map.groups, [&](const control::GroupEntry& group) {
    std::set<Id128> holders;
    for (const auto& replica : group.replicas) holders.insert(survey.map.locate(replica)->node);
    const bool is_redundant = group.replicas.size() > 1 || survey.map.code_of(group.pool);
    const bool may_share_node = survey.map.rule_of(group.pool).domain == control::FailureDomain::device;
    return is_redundant && holders.contains(node.entry.id) &&
           (may_share_node || holders.size() < survey.map.nodes.size());
  });
}

std::string danger_of_silent(const Survey& survey, const NodeSummary& node, const Outlook& outlook) {
  const bool is_awaited = is_awaited_witness(survey, node.entry);
  if (node.replicas == 0 && !is_awaited) return "none: it holds no replicas";
  size_t replicated = node.replicas;
  std::set<std::string> pools;
  for (const control::GroupEntry& group : survey.map.groups) {
    if (group.replicas.size() > 1 || survey.map.code_of(group.pool) ||
        std::ranges::count(node.devices, group.replicas.front().device) == 0)
      continue;
    pools.emplace(control::name_of(survey.map, group.pool));
    --replicated;
  }
  std::vector<std::string> dangers;
  if (replicated > 0) dangers.push_back("one replica is missing in " + count_of(replicated, "group"));
  if (replicated > 0 && node.entry.in_maintenance()) {
    dangers.emplace_back("it is not rebuilt during the node's maintenance");
  } else if (replicated > 0 && !outlook.outage && !outlook.needs_recovery) {
    dangers.push_back(has_spare_node(survey, node)
                          ? fmt::format("after {} it is rebuilt on another node, if one has room",
                                        format_duration(survey.rebuild_after))
                          : "no other node can take it over until you add one");
  }
  if (!pools.empty()) {
    dangers.push_back(fmt::format(
        "the node has the only copy of some data in '{}', which can't be rebuilt, and which its removal discards",
        fmt::join(pools, "', '")));
  }
  if (is_awaited) {
    dangers.emplace_back(
        "a node that has started since can't rule out a rollback, so orphans and interrupted uploads keep their space, "
        "no pool can be removed, conversions wait, and lifecycle rules wait for up to 6 hours");
  }
  return fmt::to_string(fmt::join(dangers, "; "));
}

// All replicas of an index could end up on partitions of one SSD.
void withdraw_advice_for_ssds(const control::ClusterMap& map, const Alarm& shared_disk, Health& health) {
  const auto is_shared_ssd = [&](const control::DeviceEntry& device) {
    return device.device_class == kSsdClass && shared_disk.device.contains(device.id.to_string().substr(0, 8));
  };
  if (std::ranges::none_of(map.devices, is_shared_ssd)) return;
  for (control::PoolId pool; pool.value < map.pools.size(); ++pool)
    std::erase(health.advice, advice_for_ssds(map, pool));
}

bool has_wiped_replica(const Survey& survey, uint32_t group) {
  const control::GroupEntry* entry = survey.map.find_group(engine::GroupId(group));
  return entry != nullptr && std::ranges::any_of(entry->replicas, [&](const control::ReplicaEntry& place) {
           const std::optional<NodeReport>& report = survey.nodes.at(survey.map.find_device(place.device)->node).report;
           return report && report->find_alarm(kWipeAlarm, place.device) != nullptr;
         });
}

// `behind_wipe` is a kept copy of a group that has a replica on a wiped device, if there is one.
std::string cure_of_kept(const DroppedReport* behind_wipe) {
  if (behind_wipe == nullptr) {
    return "keep that node and its devices, and resolve the other problems; then replace or delete what this lists: "
           "cairn check lost";
  }
  return fmt::format(
      "keep the node of the wiped device running, and give it another device: cairn device add PATH --node NODE; if "
      "the pool has a class: cairn device set DEVICE --class CLASS; if no data moves there: cairn device drain {}",
      behind_wipe->place.device.to_string().substr(0, 8));
}

// Nobody may be told to give up data that a kept copy could bring back.
// The cure of the copies on the nodes `behind_wipes` gives up none.
void put_kept_copies_first(bool can_recover, const std::set<Id128>& behind_wipes, Health& health) {
  if (std::ranges::count(health.problems, health_code::kCopiesKept, &Problem::code) == 0) return;
  const std::string first = fmt::format(
      "delete no unreadable data yet, because the old copies that are kept may have it. {}",
      can_recover ? "If it stays unreadable, detach the corrupt device and continue from those copies, which gives up "
                    "the writes since they were dropped: cairn cluster recover. Otherwise: "
                  : "If their verification can't finish: ");
  for (Problem& problem : health.problems) {
    const bool gives_up_data = problem.code == health_code::kCopiesKept
                                   ? !behind_wipes.contains(problem.node)
                                   : health_code::meaning_of(problem.code).loss != health_code::DataLoss::none;
    if (gives_up_data) problem.cure.insert(0, first);
  }
}

}  // namespace

void explain_nodes(const Survey& survey, const Outlook& outlook, Health& health) {
  for (const NodeSummary& node : health.nodes) {
    const std::string& name = node.entry.name;
    if (node.state != NodeState::up) {
      health.problems.emplace_back(
          health_code::kNodeDown, fmt::format("node {} at {} does not respond", name, node.entry.address),
          node.silent_for, danger_of_silent(survey, node, outlook), cure_of_silent(survey, node, outlook));
      continue;
    }
    if (const std::string& why = survey.nodes.at(node.entry.id).report->not_serving; !why.empty()) {
      health.healthy = false;
      health.problems.emplace_back(
          health_code::kNodeNotServing, fmt::format("node {} serves no requests: {}", name, why), Duration{},
          "its clients fail, and its /readyz responds with 503", "repair the nodes, devices and links listed here");
    }
    explain_devices(survey, node.entry, health);
    if (survey.nodes.at(node.entry.id).report->etcd_failing) {
      health.problems.emplace_back(
          health_code::kEtcdMemberFailing, fmt::format("the etcd member of node {} has exited or hangs", name),
          Duration{}, "etcd tolerates one failure fewer",
          "if this persists, see etcd/etcd.log in its data directory, and check that the nodes reach each other's etcd "
          "ports; if its data is corrupt, stop the node, delete that etcd directory, and start the node");
    }
    if (const NodeReport& report = *survey.nodes.at(node.entry.id).report; !report.volume_problem.empty()) {
      health.healthy = health.healthy && !report.volumes_pending;
      health.problems.emplace_back(
          health_code::kVolumesNotServed, fmt::format("node {} serves no volumes: {}", name, report.volume_problem),
          Duration{}, "NVMe and iSCSI hosts must use other nodes",
          report.volumes_pending ? "wait; if this persists, see the node's log" : "see cairn gateway list");
    }
    const Duration offset = survey.nodes.at(node.entry.id).clock_offset;
    if (std::abs(offset.ns) <= kClockTolerance.ns) continue;
    health.healthy = health.healthy && std::abs(offset.ns) < kSignatureTolerance.ns;
    health.problems.emplace_back(
        health_code::kClockSkew,
        fmt::format("the clock of node {} is {} {} this node's", name,
                    format_duration(nanoseconds(std::abs(offset.ns))), offset.ns > 0 ? "ahead of" : "behind"),
        Duration{},
        "the nodes use the time that a quorum confirms; with more wrong clocks, S3 refuses signatures and data can "
        "expire early",
        "run NTP on all nodes");
  }
}

void explain_alarms(const Survey& survey, Health& health) {
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) continue;
    for (const Alarm& alarm : survey.nodes.at(node.id).report->alarms) {
      if (alarm.code == kSharedDiskAlarm && !relies_on_separate_disks(survey.map)) continue;
      if (alarm.code == kSharedDiskAlarm) withdraw_advice_for_ssds(survey.map, alarm, health);
      health.problems.emplace_back(
          alarm.code, fmt::format("node {}: {}", node.name, alarm.what), alarm.since, alarm.danger,
          alarm.code == kDivergenceAlarm ? divergence_cure(survey, node.id) : alarm.cure, node.id);
      health.healthy = health.healthy && !alarm.unhealthy;
    }
  }
}

bool explain_dropped_copies(const Survey& survey, Health& health) {
  bool in_progress = false;
  bool can_recover = false;
  std::set<Id128> behind_wipes;
  for (const control::NodeEntry& node : survey.map.nodes) {
    if (!survey.is_up(node.id)) continue;
    size_t diverged = 0;
    std::vector<const DroppedReport*> blocked;
    const DroppedReport* behind_wipe = nullptr;
    for (const DroppedReport& copy : survey.nodes.at(node.id).report->dropped) {
      in_progress |= copy.obstacle.empty();
      if (copy.log && copy.log->diverged) {
        ++diverged;
      } else if (!copy.obstacle.empty()) {
        blocked.push_back(&copy);
        if (behind_wipe == nullptr && has_wiped_replica(survey, copy.group)) behind_wipe = &copy;
        can_recover |= copy.log && !copy.log->copying;
      }
    }
    if (diverged > 0) {
      health.healthy = false;
      health.problems.emplace_back(
          kDivergenceAlarm,
          fmt::format("node {}: its dropped replicas of {} have acknowledged writes that the others lack", node.name,
                      count_of(diverged, "group")),
          Duration(), "clients do not see those writes", divergence_cure(survey, node.id), node.id);
    }
    if (blocked.empty()) continue;
    if (behind_wipe != nullptr) behind_wipes.insert(node.id);
    health.problems.emplace_back(
        health_code::kCopiesKept,
        fmt::format("node {} keeps old copies of {}, because the remaining copies are not verified (group {}: {})",
                    node.name, count_of(blocked.size(), "group"), blocked.front()->group, blocked.front()->obstacle),
        Duration(), "they may hold the only intact copy of some data, and their space is not freed",
        cure_of_kept(behind_wipe), node.id);
  }
  put_kept_copies_first(can_recover, behind_wipes, health);
  return in_progress;
}

}  // namespace cairn::cluster
