#include "node/store/rebuild_check.h"
#include "client/pagers.h"
#include "control/sets.h"
#include "reactor/backoff.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

namespace cairn::node {
namespace {

constexpr Duration kKeyPageTime = seconds(15);
constexpr Duration kKeyPagePause = milliseconds(50);

bool has_corrupt_pages(const cluster::Survey& survey, const cluster::ReplicaCondition& replica) {
  return std::ranges::any_of(survey.nodes.at(replica.node).report->shards, [&](const cluster::ShardReport& shard) {
    return shard.place == replica.place && shard.damaged_pages > 0;
  });
}

// Only a shard that works can offer its pages in an audit.
bool can_be_audited(const cluster::Survey& survey, Id128 device) {
  const control::DeviceEntry* entry = survey.map.find_device(device);
  if (entry == nullptr || !survey.is_up(entry->node)) return false;
  const auto works = [device](const cluster::ShardReport& shard) {
    return shard.place.device == device && shard.problem.empty();
  };
  return std::cmp_equal(std::ranges::count_if(survey.nodes.at(entry->node).report->shards, works), entry->shards);
}

// Null unless it takes part in its group.
replica::Group* working_replica(StorageNode& node, engine::GroupId id, const control::ReplicaEntry& place) {
  replica::Group* group = node.groups().own_at(id, place);
  return group != nullptr && group->raft() != nullptr && group->raft()->health() ? group : nullptr;
}

// None while the local replica leads. If it is the same before and after a read, another replica has served that.
std::optional<uint64_t> term_as_follower(StorageNode& node, engine::GroupId id, const control::ReplicaEntry& place) {
  const replica::Group* group = working_replica(node, id, place);
  if (group == nullptr) return 0;
  if (group->raft()->raft().role() != raft::Role::follower) return std::nullopt;
  return group->raft()->term().value;
}

}  // namespace

Result<void> check_other_replicas(const cluster::Survey& survey, Id128 device) {
  const std::vector<cluster::GroupCondition> groups = cluster::assess(survey);
  const auto is_here = [device](const cluster::ReplicaCondition& replica) { return replica.place.device == device; };
  for (size_t number = 0; number < groups.size(); ++number) {
    const cluster::GroupCondition& group = groups[number];
    if (std::ranges::none_of(group.replicas, is_here)) continue;
    if (std::ranges::any_of(group.replicas, &cluster::ReplicaCondition::diverged)) {
      return Error(Errc::condition_failed,
                   fmt::format("the replicas of group {} have diverged, and no history has been chosen", number));
    }
    const auto is_intact = [&](const cluster::ReplicaCondition& replica) {
      return !is_here(replica) && replica.is_whole() && !replica.wiped && !has_corrupt_pages(survey, replica);
    };
    if (const control::ErasureCode code = survey.map.code_of(survey.map.groups[number].pool)) {
      const auto set = control::set_of(survey.map, engine::GroupId(static_cast<uint32_t>(number)));
      if (std::ranges::count_if(set, [&](engine::GroupId id) { return is_intact(groups[id.value].replicas.front()); }) <
          code.data)
        return Error(Errc::condition_failed,
                     fmt::format("group {} lacks {} other intact positions", number, code.data));
      continue;
    }
    // Corrupt chunk maps count as corrupt pages until their device is rebuilt, so two such devices would wait for each
    // other. The audit keeps this copy until another one has been read in full.
    const auto awaits_rebuild = [&](const cluster::ReplicaCondition& replica) {
      return !is_here(replica) && replica.is_whole() && !replica.wiped && replica.lost_keys && !is_intact(replica);
    };
    if (std::ranges::count_if(group.replicas, is_intact) <
        (std::ranges::any_of(group.replicas, awaits_rebuild) && can_be_audited(survey, device) ? 1 : 2))
      return Error(Errc::condition_failed, fmt::format("group {} lacks two other intact replicas", number));
    if (!group.stable || !survey.map.groups[number].leaving.empty()) {
      return Error(Errc::condition_failed, fmt::format("group {} is changing its members", number));
    }
  }
  return {};
}

Result<void> check_reformat(const cluster::Survey& survey, Id128 device) {
  if (can_be_audited(survey, device)) return {};
  for (const cluster::GroupCondition& group : cluster::assess(survey)) {
    const auto is_damaged = [&](const cluster::ReplicaCondition& replica) {
      return replica.lost_keys && has_corrupt_pages(survey, replica);
    };
    const auto is_intact = [&](const cluster::ReplicaCondition& replica) {
      return replica.is_whole() && !is_damaged(replica);
    };
    // The map no longer says which groups the device had, but they lack a replica until they get a new one.
    if (!group.position &&
        std::cmp_less(std::ranges::count_if(group.replicas, &cluster::ReplicaCondition::votes), group.wanted) &&
        std::ranges::any_of(group.replicas, is_damaged) && std::ranges::count_if(group.replicas, is_intact) < 2)
      return Error(Errc::condition_failed, "it can't be read for an audit, and another device is corrupt too");
  }
  return {};
}

bool can_serve_without(const cluster::Survey& survey, Id128 device, std::span<const Id128> unreliable) {
  const std::vector<cluster::GroupCondition> groups = cluster::assess(survey);
  const auto is_here = [device](const cluster::ReplicaCondition& replica) { return replica.place.device == device; };
  const auto is_intact = [&](const cluster::ReplicaCondition& replica) {
    return !is_here(replica) && replica.is_whole() && !replica.wiped && !has_corrupt_pages(survey, replica) &&
           std::ranges::find(unreliable, replica.place.device) == unreliable.end();
  };
  const auto is_intact_position = [&](engine::GroupId id) { return is_intact(groups[id.value].replicas.front()); };
  for (uint32_t number = 0; number < groups.size(); ++number) {
    const auto& replicas = groups[number].replicas;
    if (std::ranges::none_of(replicas, is_here)) continue;
    if (const control::ErasureCode code = survey.map.code_of(survey.map.groups[number].pool)) {
      if (std::ranges::count_if(control::set_of(survey.map, engine::GroupId(number)), is_intact_position) < code.data)
        return false;
    } else if (2 * std::ranges::count_if(replicas, is_intact) <=
               std::ranges::count_if(replicas, &cluster::ReplicaCondition::votes)) {
      return false;
    }
  }
  return true;
}

RebuildNeed need_of_sets(const cluster::Survey& survey, Id128 device) {
  const std::vector<cluster::GroupCondition> groups = cluster::assess(survey);
  const auto is_here = [device](const cluster::ReplicaCondition& replica) { return replica.place.device == device; };
  bool owns_position = false;
  bool is_dispensable = true;
  for (engine::GroupId id; id.value < groups.size(); ++id) {
    if (!groups[id.value].position || std::ranges::none_of(groups[id.value].replicas, is_here)) continue;
    owns_position |= is_here(groups[id.value].replicas.front());
    uint32_t complete = 0;
    bool has_fault = false;
    for (const engine::GroupId other : control::set_of(survey.map, id)) {
      const cluster::GroupCondition& group = groups[other.value];
      const cluster::ReplicaCondition& owner = group.replicas.front();
      if (is_here(owner) || !group.position) continue;
      complete += group.position->complete ? 1 : 0;
      has_fault |= owner.absent || owner.corrupt || owner.wiped || !group.position->obstacle.empty();
    }
    if (complete >= survey.map.code_of(survey.map.groups[id.value].pool).data) continue;
    if (has_fault) return RebuildNeed::open;
    is_dispensable = false;
  }
  return owns_position && is_dispensable ? RebuildNeed::closed : RebuildNeed::nothing;
}

Task<Result<void>> read_keys_elsewhere(StorageNode* node, Loop* loop, engine::GroupId group,
                                       control::ReplicaEntry place) {
  const auto follows = [&] {
    if (term_as_follower(*node, group, place)) return true;
    working_replica(*node, group, place)->pass_leadership_on();
    return false;
  };
  kv::ScanOptions rest{.keys_only = true};
  for (Time until = loop->now() + kKeyPageTime; loop->now() < until;) {
    if (!co_await poll_until(*loop, {kKeyPagePause}, until, node->stopping(), follows)) break;
    const std::optional<uint64_t> term = term_as_follower(*node, group, place);
    client::KeyPager pages(node->client(), group, rest);
    if (!co_await pages.next({.deadline = until, .cancel = node->stopping()})) break;
    // This replica may have served the page itself.
    if (!term || term_as_follower(*node, group, place) != term) continue;
    if (!pages.more()) co_return Result<void>{};
    rest = pages.rest();
    until = loop->now() + kKeyPageTime;
  }
  co_return Error(Errc::condition_failed,
                  fmt::format("the other replicas of group {} can't read all its keys", group.value));
}

void retire_replicas(control::ClusterMap& map, const control::ClusterMap& checked, Id128 device) {
  const auto entry = std::ranges::find(map.devices, device, &control::DeviceEntry::id);
  if (entry == map.devices.end() || entry->draining) return;
  std::vector<control::GroupEntry> groups = map.groups;
  for (size_t number = 0; number < groups.size(); ++number) {
    control::GroupEntry& group = groups[number];
    const auto replica = std::ranges::find(group.replicas, device, &control::ReplicaEntry::device);
    if (replica == group.replicas.end()) continue;
    if (number >= checked.groups.size() || group != checked.groups[number]) return;
    if (map.code_of(group.pool)) continue;
    group.leaving.push_back(group.members[static_cast<size_t>(replica - group.replicas.begin())]);
    group.epoch = map.epoch;
  }
  map.groups = std::move(groups);
  entry->draining = true;
}

}  // namespace cairn::node
