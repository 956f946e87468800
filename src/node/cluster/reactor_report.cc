#include "node/cluster/reactor_report.h"

#include <algorithm>
#include <set>
#include <utility>

#include "base/health_codes.h"
#include "base/reason.h"
#include "node/faults/lost_data.h"
#include "node/machine/buffer_alarm.h"
#include "node/machine/index_alarm.h"
#include "node/storage_node.h"
#include "replica/catch_ups.h"

namespace cairn::node {
namespace {

cluster::FragmentReport report_of_position(erasure::Rebuilder::Status status) {
  return {.placed = status.placed,
          .checking = status.checking,
          .behind = status.behind,
          .lacking_positions = status.lacking,
          .unchecked_positions = status.unchecked,
          .obstacle = std::move(status.obstacle),
          .doubts = status.doubts};
}

// By device.
std::set<std::pair<Id128, engine::GroupId>> corrupt_replicas(StorageNode& node) {
  constexpr size_t kMostChunks = 4096;
  std::set<std::pair<Id128, engine::GroupId>> found;
  for (const auto& own : node.shards()) {
    const auto chunks = own.shard->damaged(kMostChunks);
    for (const engine::DamagedChunk& damaged : chunks)
      found.emplace(own.device, node.groups().map().group_of_chunk(damaged.chunk));
    if (chunks.size() < kMostChunks) continue;
    // The chunks of one narrow volume can fill the list, and the rest may be in any group.
    node.groups().for_each([&](const replica::Group& group, const control::ReplicaEntry& place) {
      if (place == control::ReplicaEntry{own.device, own.number}) found.emplace(own.device, group.id());
    });
  }
  return found;
}

// A leader that transfers the system group still counts for health, but no LossWatch reports an unfinished search.
std::optional<Alarm> loss_alarm_of(StorageNode& node, bool leads_system_group) {
  if (std::optional<Alarm> alarm = node.janitor().losses().alarm()) return alarm;
  if (!leads_system_group || node.client().is_near(node.client().system_group())) return std::nullopt;
  const auto had_loss = [](const control::GroupEntry& entry) { return entry.lost_chunks != 0 || entry.recovered != 0; };
  if (std::ranges::none_of(node.groups().map().groups, had_loss)) return std::nullopt;
  return Alarm{.code = health_code::kObjectsUnchecked,
               .what = "the result of the search for lost objects and files is unknown during a leadership transfer",
               .danger = "lost data would not be reported",
               .cure = "repair the nodes and devices listed here, and wait: cairn health --wait 1h"};
}

}  // namespace

Task<Result<void>> add_to_report(StorageNode* node, cluster::NodeReport* report) {
  co_await node->janitor().losses().refresh();
  co_await replica::measure_usage(&node->groups(), &node->loop());
  for (const auto& own : node->shards()) {
    const engine::SpaceUsage usage = own.usage();
    const Result<void> health = node->health_of(own);
    report->shards.push_back(
        {.place = {.device = own.device, .shard = own.number},
         .total_bytes = usage.total_bytes,
         .used_bytes = usage.used_bytes + usage.shared_bytes + usage.pending_bytes + usage.freeing_bytes,
         .reserve_bytes = usage.reserve_bytes,
         .damaged_pages = own.shard->scrub_status().damaged_pages,
         .problem = health ? "" : health.error().to_string(),
         .hangs = !node->device_watch().health(own.device),
         .corrupt = health.code() == Errc::corrupt || health.reason() == Reason::device_corrupt});
  }
  const auto corrupt = corrupt_replicas(*node);
  const std::set<engine::GroupId> mismatched = node->parity_scrub().mismatched_groups();
  bool leads_system_group = false;
  node->groups().for_each([&](const replica::Group& group, const control::ReplicaEntry& place) {
    const control::ClusterMap& map = node->groups().map();
    const control::GroupEntry& entry = *map.find_group(group.id());
    // The source of a rebuild shows only in its shard's report.
    if (map.is_coded(group.id()) && place != entry.replicas.front()) return;
    cluster::ReplicaReport& replica = report->replicas.emplace_back(cluster::report_of(group));
    // The host refuses a group whose only replica may be outdated.
    if (!node->groups().find(group.id())) replica.leads = false;
    leads_system_group |= replica.leads && group.id() == node->client().system_group();
    replica.corrupt = corrupt.contains({place.device, group.id()}) || mismatched.contains(group.id());
    // Until the log has the entry's epoch, a leader with an older map could still add a member that is to leave.
    if (group.raft() != nullptr)
      replica.membership_committed &= group.raft()->raft().log().members().map_epoch >= entry.epoch;
    if (map.is_coded(group.id())) replica.fragments = report_of_position(node->rebuilder().status_of(group));
  });
  for (const replica::KeptCopy& copy : node->groups().kept_copies())
    report->dropped.push_back(cluster::report_of(copy));
  // For those that several reactors raise.
  const auto add_once = [report](std::optional<Alarm> alarm) {
    if (alarm && std::ranges::count(report->alarms, alarm->code, &Alarm::code) == 0)
      report->alarms.push_back(*std::move(alarm));
  };
  for (const Alarm& alarm : node->alarms().list())
    alarm.code == health_code::kSetsUnchecked ? add_once(alarm) : report->alarms.push_back(alarm);
  if (std::optional<Alarm> lost = loss_alarm_of(*node, leads_system_group)) report->alarms.push_back(*std::move(lost));
  for (const Alarm& lost : node->janitor().losses().other_alarms()) report->alarms.push_back(lost);
  if (node->index_quota() != nullptr) add_once(index_alarm(*node->index_quota()));
  add_once(buffer_alarm(node->pool()));
  if (has_met_lost_data(node->client(), node->groups())) {
    add_once(Alarm{.code = health_code::kDataLost,
                   .what = "requests fail because their data was lost",
                   .danger = "they fail until that data is replaced or deleted",
                   .cure = "replace or delete what this lists: cairn check lost"});
  }
  for (std::string& client : node->old_clients().addresses()) report->old_clients.push_back(std::move(client));
  if (const replica::CopyStatus copies = node->groups().copies(); copies.groups > 0 && copies.began != Time{}) {
    report->copied_bytes += copies.done_bytes;
    report->copying_for = std::max(report->copying_for, node->loop().now() - copies.began);
  }
  if (const erasure::Rebuilder::Progress repairs = node->rebuilder().progress(); repairs.bytes > 0) {
    report->copied_bytes += repairs.bytes;
    report->copying_for = std::max(report->copying_for, repairs.time);
  }
  co_return Result<void>();
}

}  // namespace cairn::node
