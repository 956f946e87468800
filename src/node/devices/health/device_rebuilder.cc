#include "node/devices/health/device_rebuilder.h"

#include <algorithm>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "node/cluster/cluster_setup.h"
#include "node/devices/foreign_signatures.h"
#include "node/groups/complete_keys.h"
#include "node/machine/task_limit.h"
#include "node/store/rebuild_check.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr Duration kRebuildPoll = milliseconds(500);
constexpr Duration kRebuildSurveyInterval = seconds(2);
constexpr Duration kRebuildRetry = seconds(30);
// A device that is corrupt again so soon should be replaced.
constexpr Duration kLeastTimeBetweenRebuilds = seconds(3600);

class RebuildMarks : public CompleteKeys {
 public:
  explicit RebuildMarks(kv::OrderedStore& store) : CompleteKeys(store, "rebuilding/") {}
};

}  // namespace

Task<void> DeviceRebuilder::run() {
  while (co_await node_.home().sleep(kRebuildPoll, map_.stopping())) {
    if (!map_.has_planner()) continue;
    for (const control::DeviceEntry& entry : devices_of(map_.current(), node_.id())) {
      Rebuild& rebuild = rebuilds_[entry.id];
      if (node_.home().now() < rebuild.next_try || !map_.is_protected(entry.id)) continue;
      const Result<void> done = co_await advance_rebuild(entry.id, &rebuild);
      if (done) continue;
      if (std::exchange(rebuild.obstacle, done.error().message()) != done.error().message()) {
        LOG(warn, "device {} is corrupt, and its rebuild waits: {}", entry.id.to_string(), rebuild.obstacle);
      }
    }
  }
}

std::string DeviceRebuilder::obstacle_of(Id128 device) const {
  const auto rebuild = rebuilds_.find(device);
  return rebuild == rebuilds_.end() ? std::string() : rebuild->second.obstacle;
}

Task<bool> DeviceRebuilder::is_corrupt(Id128 device) {
  if (const MissingDevice* gone = devices_.find_missing(device)) co_return gone->why.code() == Errc::corrupt;
  const OwnDevice* own = devices_.find(device).value_or(nullptr);
  if (own == nullptr || !own->is_self_contained() || !own->store->files().health()) co_return false;
  bool corrupt = own->store->scrubber().status().loss_confirmed;
  bool fenced = false;
  co_await node_.parts.visit([&](Part& part) {
    for (const StorageNode::OwnShard& one : part.storage().shards()) {
      if (one.device != device) continue;
      corrupt |= one.shard->health().code() == Errc::corrupt;
      fenced |= one.shard->health().code() == Errc::device_fenced;
    }
  });
  co_return corrupt && !fenced;
}

// The scrubber's finding may be a minute old, and from a moment in which the device failed all reads.
Task<Result<void>> DeviceRebuilder::verify_store_again(Id128 device) {
  const auto scrubber = [&]() -> kv::StoreScrubber* {
    const OwnDevice* own = devices_.find(device).value_or(nullptr);
    return own == nullptr || !own->is_self_contained() ? nullptr : &own->store->scrubber();
  };
  if (scrubber() != nullptr && scrubber()->status().loss_confirmed) scrubber()->start_pass();
  co_return co_await poll_until(node_.home(), {kRebuildPoll}, Time::never(), map_.stopping(),
                                [&] { return scrubber() == nullptr || !scrubber()->status().asked; });
}

Task<Result<void>> DeviceRebuilder::advance_rebuild(Id128 device, Rebuild* rebuild) {
  RebuildMarks marks(map_.control_store());
  const bool marked = (co_await marks.has(device)).value_or(false);
  const control::DeviceEntry* entry = map_.current().find_device(device);
  if (entry == nullptr || (entry->draining && !marked)) co_return Result<void>{};
  if (entry->draining && map_.groups_on(device) > 0) co_return co_await follow_sets(device, rebuild);
  if (!entry->draining) {
    if (co_await is_corrupt(device)) co_return co_await begin_rebuild(device, rebuild);
    rebuild->obstacle.clear();
    co_return marked ? co_await marks.withdraw({device}) : Result<void>{};
  }
  if (std::exchange(rebuild->was_closed, false)) co_return co_await reopen_for_audits(device);
  CO_TRY(co_await devices_.check_erasable(device));
  rebuild->next_try = node_.home().now() + kRebuildRetry;
  CO_TRY(check_reformat(co_await map_.survey(), device));
  // The device may have come back during the survey.
  CO_TRY(co_await devices_.check_erasable(device));
  CO_TRY(co_await reformat(device));
  CO_TRY(co_await map_.set_draining(device, false));
  LOG(info, "device {} is empty and intact; its replicas are copied from the other devices", device.to_string());
  *rebuild = {.next_try = node_.home().now() + kLeastTimeBetweenRebuilds,
              .obstacle = "it was rebuilt less than an hour ago"};
  co_return co_await marks.withdraw({device});
}

Task<Result<void>> DeviceRebuilder::begin_rebuild(Id128 device, Rebuild* rebuild) {
  const cluster::Survey before = co_await map_.survey();
  CO_TRY(check_other_replicas(before, device));
  rebuild->next_try = node_.home().now() + kRebuildRetry;
  {
    // Only a header says that what is at the path may be formatted.
    CO_TRY(co_await devices_.lock());
    const Turn turn(devices_.changing());
    if (const MissingDevice* gone = devices_.find_missing(device)) {
      CO_TRY(co_await open_without_store(devices_.setup(), node_.helpers, *gone));
    } else {
      CO_TRY(const OwnDevice* own, devices_.find(device));
      CO_TRY(const auto header, co_await recognise_device(devices_.setup(), own->disk));
      if (!header || header->device != device) co_return Error(Errc::corrupt, "its header has been overwritten");
    }
  }
  bool has_positions = false;
  for (uint32_t number = 0; number < before.map.group_count(); ++number) {
    for (const control::ReplicaEntry& replica : before.map.groups[number].replicas) {
      if (replica.device != device) continue;
      has_positions |= before.map.is_coded(engine::GroupId(number));
      if (before.map.is_coded(engine::GroupId(number))) continue;
      const uint16_t poll_group = before.map.locate(replica)->poll_group % node_.parts.count();
      Loop* loop = &node_.parts.all()[poll_group]->reactor();
      const engine::GroupId group(number);
      Result<void> read = co_await node_.parts.on(
          poll_group, [&](StorageNode& node) { return read_keys_elsewhere(&node, loop, group, replica); });
      if (read) continue;
      // At random, because nodes that check at the same time take the leadership from each other.
      rebuild->next_try = node_.home().now() + nanoseconds(static_cast<int64_t>(node_.rng.below(2 * kRebuildRetry.ns)));
      co_return read;
    }
  }
  CO_TRY(co_await verify_store_again(device));
  *rebuild = {};
  // The reads have moved leaders, and the reports take a moment to show the new ones.
  for (Backoff backoff(node_.home(), {kRebuildPoll}, node_.home().now() + kRebuildPoll * 10, map_.stopping());;) {
    const Result<void> safe = check_other_replicas(co_await map_.survey(), device);
    if (safe) break;
    if (!co_await backoff.wait()) co_return safe;
  }
  if (!co_await is_corrupt(device)) co_return Result<void>{};
  CO_TRY(co_await RebuildMarks(map_.control_store()).enter({device}));
  LOG(warn, "device {} is corrupt beyond repair: rebuilding it from the other replicas", device.to_string());
  Result<void> changed =
      co_await map_.change([&](control::ClusterMap& next) { retire_replicas(next, before.map, device); });
  if (!changed) rebuild->next_try = node_.home().now() + kRebuildRetry;
  if (!changed || !has_positions) co_return changed;
  // A position that works would wait for a free device, which there may never be.
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  const control::DeviceEntry* entry = map_.current().find_device(device);
  if (entry != nullptr && entry->draining) co_await close_for_rebuild(device);
  co_return changed;
}

// Only the rebuild of the fragments reads the other positions, and it may find them corrupt.
Task<Result<void>> DeviceRebuilder::follow_sets(Id128 device, Rebuild* rebuild) {
  if (std::ranges::all_of(map_.current().pools, [](const auto& pool) { return !pool.code; })) co_return Result<void>{};
  rebuild->next_try = node_.home().now() + kRebuildSurveyInterval;
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  const RebuildNeed need = need_of_sets(co_await map_.survey(), device);
  const control::DeviceEntry* entry = map_.current().find_device(device);
  if (need == RebuildNeed::open) search_.postpone(device, {});
  if (need == RebuildNeed::closed && entry != nullptr && entry->draining) co_await close_for_rebuild(device);
  co_return Result<void>{};
}

Task<void> DeviceRebuilder::close_for_rebuild(Id128 device) {
  ASSERT(devices_.is_locked());
  const Result<OwnDevice*> open = devices_.find(device);
  if (!open) co_return;
  rebuilds_[device].was_closed = true;
  co_await devices_.take_offline(*open, Error(Errc::corrupt, "it is being rebuilt"), DeviceSet::Requests::fail);
  search_.postpone(device, node_.home().now() + kLeastTimeBetweenRebuilds);
}

// Its copies were dropped while it was closed, and may have pages that are corrupt on the remaining ones.
Task<Result<void>> DeviceRebuilder::reopen_for_audits(Id128 device) {
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  // One that no longer opens has nothing to offer.
  if (devices_.find_missing(device) != nullptr) (void)co_await devices_.bring_online(device);
  co_return Result<void>{};
}

Task<Result<void>> DeviceRebuilder::reformat(Id128 device) {
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  const control::DeviceEntry* entry = map_.current().find_device(device);
  if (entry == nullptr || !entry->draining || map_.groups_on(device) > 0)
    co_return Error(Errc::busy, "its drain was stopped");
  co_await close_for_rebuild(device);
  const MissingDevice* gone = devices_.find_missing(device);
  if (gone == nullptr) co_return devices_.find(device).error();
  search_.postpone(device, {});
  CO_TRY(co_await node_.blocking([] { return check_threads_for_device(); }));
  CO_TRY(co_await devices_.wait_until_released(gone->path));
  CO_TRY(auto own, co_await open_without_store(devices_.setup(), node_.helpers, *gone));
  CO_TRY(co_await check_no_signature(node_.home(), own->disk, SignatureRange::whole_device));
  CO_TRY(co_await format_shards(devices_.setup(), own->disk, own->info, 0));
  Result<void> created = co_await create_first_store(devices_.setup(), node_.helpers, *own);
  if (created) created = co_await map_.records().add(own.get());
  co_await devices_.close_store(own.get());
  own.reset();
  CO_TRY(std::move(created));
  co_return co_await devices_.bring_online(device);
}

}  // namespace cairn::node
