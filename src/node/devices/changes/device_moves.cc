#include "node/devices/changes/device_moves.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/log.h"
#include "cluster/device_move.h"
#include "node/cluster/cluster_setup.h"
#include "node/devices/outdated_copies.h"
#include "node/directory/files.h"
#include "reactor/backoff.h"

namespace cairn::node {
namespace {

constexpr Duration kDeviceMoveTime = seconds(40);
// For the elections after the old node has stopped.
constexpr Duration kDeviceMoveCheckTime = seconds(15);
constexpr Duration kDeviceMovePoll = milliseconds(100);

Result<void> check_unused(const cluster::Survey& survey, const control::DeviceEntry& device, const std::string& path) {
  const auto owner = survey.nodes.find(device.node);
  if (owner == survey.nodes.end() || !owner->second.report) return {};
  const bool works = std::ranges::any_of(owner->second.report->shards, [&](const cluster::ShardReport& shard) {
    return shard.place.device == device.id && shard.problem.empty();
  });
  if (!works) return {};
  return Error(Errc::busy, fmt::format("node {} is still using device {}, so {} is a copy of it or is attached to both "
                                       "machines: stop that node, or restart it without the device",
                                       device.node.to_string().substr(0, 8), device.id.to_string().substr(0, 8), path));
}

// Opening it would erase the fragments that were given up after `last_epoch`, the last map that it has seen.
Result<void> check_not_given_up(const control::ClusterMap& map, const control::DeviceEntry& device, uint64_t last_epoch,
                                const std::string& path) {
  const control::NodeEntry* node = map.find_node(device.node);
  const auto is_given_up = [&](const control::GroupEntry& group) {
    return map.code_of(group.pool) && group.lost_chunks > last_epoch;
  };
  if (node == nullptr || !node->removing || std::ranges::none_of(map.groups, is_given_up)) return {};
  return Error(Errc::busy,
               fmt::format("{} may have fragments that were given up with node {}; run this again when cairn "
                           "node list no longer shows that node",
                           path, node->name));
}

// Returns the map that has passed the check.
Task<Result<control::ClusterMap>> wait_until_movable(const NodeContext* node, NodeMap* map, Id128 device,
                                                     std::string path) {
  for (Backoff backoff(node->home(), {kDeviceMovePoll}, node->home().now() + kDeviceMoveCheckTime, map->stopping());;) {
    cluster::Survey survey = co_await map->survey();
    const control::DeviceEntry* entry = survey.map.find_device(device);
    if (entry == nullptr) co_return Error(Errc::not_found, "the device has just been removed from the cluster");
    CO_TRY(check_unused(survey, *entry, path));
    const Result<void> safe = cluster::check_device_move(survey, device, node->id());
    if (safe) co_return std::move(survey.map);
    if (!co_await backoff.wait()) co_return safe.error();
  }
}

Task<Result<void>> reassign_device(const NodeContext* node, NodeMap* map, Id128 device, std::string path) {
  const Id128 self = node->id();
  for (Backoff backoff(node->home(), {kDeviceMovePoll}, node->home().now() + kDeviceMoveTime, map->stopping());;) {
    const control::DeviceEntry* entry = map->current().find_device(device);
    if (entry != nullptr && entry->node == self) co_return Result<void>();
    CO_TRY(const control::ClusterMap checked, co_await wait_until_movable(node, map, device, path));
    control::ClusterMap next = checked;
    const uint32_t conflicts = cluster::advance_device_move(next, device, self);
    if (next != checked) {
      CO_TRY(co_await map->change([&](control::ClusterMap& shared) {
        if (shared.groups == checked.groups) cluster::advance_device_move(shared, device, self);
      }));
    }
    if (!co_await backoff.wait()) {
      co_return Error(Errc::unavailable,
                      fmt::format("{} groups have a replica both on {} and on this node, and have not given up the "
                                  "former yet. See cairn health, and run this again",
                                  conflicts, path));
    }
  }
}

}  // namespace

Task<Result<std::optional<Id128>>> DeviceMoves::find_movable(std::string path) {
  const std::optional<Id128> none;
  if (map_.current().nodes.size() == 1 || !exists(path)) co_return none;
  // Whatever is wrong with it, the ordinary add says so.
  const auto disk = co_await node_.blocking([&] { return engine::DiskFile::open(path); });
  if (!disk) co_return none;
  const auto info = co_await recognise_device(devices_.setup(), *disk);
  const control::DeviceEntry* found = info && *info ? map_.current().find_device((*info)->device) : nullptr;
  if (found == nullptr || found->node == node_.id()) co_return none;
  const control::DeviceEntry entry = *found;
  std::optional<NodeRecord> record;
  if ((*info)->has_store) {
    CO_TRY(record, co_await node_.blocking([&] { return DeviceStore::read_record(*disk, entry.id); }));
  }
  if (!record) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("{} belongs to node {}, whose data directory holds its metadata, so it can't move: return "
                    "it to that node, until cairn device list shows that its metadata has moved to it",
                    path, entry.node.to_string().substr(0, 8)));
  }
  CO_TRY(check_not_given_up(map_.current(), entry, record->map_epoch, path));
  CO_TRY(check_unused(co_await map_.survey(), entry, path));
  const uint64_t position = co_await node_.blocking([&] { return stored_journal_position(node_.directory, entry.id); });
  if (!co_await check_not_outdated(devices_.setup(), *disk, **info, position)) {
    co_return Error(
        Errc::condition_failed,
        fmt::format(
            "{} is an outdated copy of device {}, which has the only replica of some groups: add the current device. "
            "If that is lost, start a node from this copy and an empty data directory, which gives up the later writes",
            path, entry.id.to_string().substr(0, 8)));
  }
  co_return std::optional(entry.id);
}

Task<Result<admin::DeviceAdded>> DeviceMoves::move_here(Id128 device, std::string path) {
  ASSERT(devices_.is_locked());
  const uint32_t had = map_.groups_on(device);
  CO_TRY(co_await wait_until_movable(&node_, &map_, device, path));
  CO_TRY(co_await node_.blocking([&] { return node_.directory.remember_device({device, path}); }));
  const control::ClusterMap before = map_.current();
  if (const Result<void> moved = co_await reassign_device(&node_, &map_, device, path); !moved) {
    const Result<void> cancelled =
        co_await map_.change([&](control::ClusterMap& shared) { cluster::cancel_device_move(shared, before, device); });
    if (!cancelled) LOG(warn, "can't cancel the move of device {}: {}", path, cancelled.error().message());
    co_return moved.error();
  }
  co_await follow_moves();
  CO_TRY(std::optional<admin::DeviceAdded> added, co_await search_.take_back_from(path));
  if (!added)
    co_return Error(Errc::io_error, fmt::format("{} is this node's now, but can't be opened: see cairn status", path));
  added->warning = fmt::format("the device has moved here from another node, with {} of its {} replicas",
                               map_.groups_on(device), had);
  co_return *std::move(added);
}

// A device that has come counts as missing until it is opened.
Task<void> DeviceMoves::follow_moves() {
  ASSERT(devices_.is_locked());
  const Id128 self = node_.id();
  const std::vector<KnownDevice> known = node_.directory.devices();
  for (const control::DeviceEntry& entry : devices_of(map_.current(), self)) {
    if (devices_.find(entry.id).code() != Errc::not_found) continue;
    const auto last = std::ranges::find(known, entry.id, &KnownDevice::id);
    const MissingDevice device{.id = entry.id,
                               .path = last == known.end() ? entry.id.to_string() : last->path,
                               .shards = entry.shards,
                               .first_shard = entry.first_shard,
                               .why = Error(Errc::not_found, "it has moved to this node, and has not been opened yet")};
    co_await devices_.expect(device);
  }
  for (const KnownDevice& device : known) {
    const control::DeviceEntry* entry = map_.current().find_device(device.id);
    const Result<OwnDevice*> own = devices_.find(device.id);
    if (entry == nullptr || entry->node == self || own.code() == Errc::not_found) continue;
    LOG(info, "device {} has moved to node {}", device.path, entry->node.to_string().substr(0, 8));
    co_await devices_.detach(device.id);
    // A data directory without devices would be taken for a new one.
    if (node_.directory.devices().size() == 1) continue;
    (void)co_await node_.blocking([&] { return node_.directory.forget_device(device.id); });
  }
}

}  // namespace cairn::node
