#include "node/devices/changes/device_remover.h"

#include <fmt/format.h>

#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "base/units.h"
#include "cluster/advice.h"
#include "node/groups/complete_keys.h"
#include "node/groups/lost_groups.h"
#include "node/store/directory_keys.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

constexpr Duration kGiveUpReplicasTime = seconds(40);
constexpr Duration kAuditWaitTime = seconds(15);

}  // namespace

Task<Result<void>> DeviceRemover::drain(Id128 device, bool on) {
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  CO_TRY(devices_.find(device));
  // Uploads look for wiped devices only among those that are draining.
  if (!on && node_.storage().groups().fitness().wiped_devices.contains(device)) {
    co_return Error(Errc::invalid_argument,
                    "the device is wiped and will not open again, so its drain can't be stopped; see cairn health");
  }
  const auto others = std::ranges::count_if(devices_.open(), [&](const auto& own) {
    const control::DeviceEntry* entry = map_.current().find_device(own->info.device);
    return entry != nullptr && entry->id != device && !entry->draining;
  });
  const bool spare_node = map_.current().is_cluster() && map_.current().nodes.size() > map_.current().replicas;
  if (on && others == 0 && !spare_node) {
    co_return Error(Errc::invalid_argument, "there is no other device to move its data to: add one first");
  }
  if (on) CO_TRY(cluster::check_device_drain(co_await map_.survey(), device));
  CO_TRY(co_await map_.set_draining(device, on));
  lossy_drain_.update_filters();
  map_.rebalancer().retry();
  co_return Result<void>{};
}

Task<Result<admin::DeviceRemoved>> DeviceRemover::remove(Id128 device, bool lost) {
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  const control::DeviceEntry* found = map_.current().find_device(device);
  const MissingDevice* gone = devices_.find_missing(device);
  OwnDevice* own = gone == nullptr ? devices_.find(device).value_or(nullptr) : nullptr;
  if (found == nullptr || (gone == nullptr && own == nullptr)) co_return devices_.find(device).error();
  control::DeviceEntry entry = *found;
  const std::string path = gone == nullptr ? own->disk.path() : gone->path;
  // Closing it would wait for its requests, and hold up all other changes of devices.
  if (own != nullptr && (co_await devices_.condition_of(device)).hangs) {
    co_return Error(Errc::busy,
                    fmt::format("device {} hangs; detach it so that its requests fail, and run this again", path));
  }
  // The fragments of a failed device have not been copied, and a rebuild that meets corruption may still need them.
  const bool may_have_fragments =
      std::ranges::any_of(map_.current().pools, [](const auto& pool) { return pool.code && !pool.removed; });
  bool erases = own != nullptr && !(may_have_fragments && (co_await devices_.condition_of(device)).trouble);
  if (map_.current().is_cluster()) {
    CO_TRY(co_await give_up_replicas(device, path, lost));
  } else {
    if (lost && own != nullptr && entry.draining) CO_TRY(co_await lossy_drain_.accept_loss(own));
    if (map_.replicas_on(device) > 0) {
      if (map_.groups_on(device) > map_.replicas_on(device)) CO_TRY(co_await check_loss(device, path, lost));
      CO_TRY(co_await give_up_replicas(device, path, lost));
      entry.draining = true;
    }
  }
  const uint32_t groups = map_.groups_on(device);
  const bool discards = !map_.current().is_cluster() && (groups > 0 || (own != nullptr && !entry.draining));
  if (discards) CO_TRY(co_await check_loss(device, path, lost));
  if (!discards && erases && !lost) CO_TRY(co_await wait_until_erasable(device, path));
  erases = erases && co_await devices_.check_erasable(device);
  if (erases) {
    const Result<void> marked = co_await eraser_.mark(device, path);
    if (!marked && !lost) {
      co_return Error(marked.code(), fmt::format("can't record the erasure of {}: {}. Repair that, or add --lost", path,
                                                 marked.error().message()));
    }
  }
  const Result<void> left = co_await leave_map(device, discards);
  if (!left) {
    if (erases) eraser_.watch(device, path);
    co_return left.error();
  }
  if (discards) LOG(error, "device {} is removed as lost; all data of its {} groups is discarded", path, groups);
  admin::DeviceRemoved removed = co_await release(entry, path, erases);
  removed.lost_groups = groups;
  LOG(info, "device {} was removed", path);
  corruption_.raise_alarms();
  map_.rebalancer().wake();
  co_return removed;
}

Task<Result<void>> DeviceRemover::leave_map(Id128 device, bool discards_groups) {
  if (discards_groups) co_return co_await give_up_groups(device);
  co_return co_await map_.change([&](control::ClusterMap& map) {
    std::erase_if(map.devices, [&](const control::DeviceEntry& other) { return other.id == device; });
  });
}

Task<Result<void>> DeviceRemover::wait_until_erasable(Id128 device, std::string path) {
  const Result<void> erasable = co_await retry(
      node_.home(), {milliseconds(50)}, node_.home().now() + kAuditWaitTime, map_.stopping(),
      [&] { return devices_.check_erasable(device); }, [](Errc) { return true; });
  if (erasable || map_.stopping().cancelled()) co_return erasable;
  co_return Error(Errc::busy, fmt::format("device {} can't be erased yet: {}. Run this again after cairn device "
                                          "drain has finished, or add --lost to remove it without erasing it",
                                          path, erasable.error().message()));
}

Task<admin::DeviceRemoved> DeviceRemover::release(control::DeviceEntry entry, std::string path, bool erases) {
  const Id128 device = entry.id;
  std::unique_ptr<OwnDevice> own = co_await devices_.detach(device);
  ASSERT(own != nullptr || !erases);
  const Result<void> cleared = co_await clear_directory_keys(node_, entry.first_shard, entry.shards);
  if (!cleared)
    LOG(warn, "device {}: can't delete its records from the metadata store: {}", path, cleared.error().message());
  (void)co_await CompleteKeys(map_.control_store()).withdraw({device});
  (void)co_await NoKeyCopy(map_.control_store()).withdraw({device});
  bool zeroes = false;
  if (erases) zeroes = co_await node_.blocking([&own] { return has_own_header(*own); });
  if (zeroes) co_await node_.blocking([&own] { stamp_for_zeroing(*own); });
  const Result<void> blank = erases ? co_await devices_.erase(own.get()) : Result<void>();
  if (!blank) LOG(warn, "can't erase device {}: {}", path, blank.error().message());
  const Result<void> forgotten = co_await node_.blocking([&] { return node_.directory.forget_device(device); });
  if (!forgotten) LOG(warn, "device {}: {}", path, forgotten.error().message());
  admin::DeviceRemoved removed{.blank = blank.has_value() && erases};
  if (removed.blank && zeroes) {
    removed.erasure = co_await eraser_.erase(std::move(own));
  } else {
    co_await eraser_.forget(device);  // The response says that it is not zeroed.
  }
  co_return removed;
}

// Whoever gives up data must mean it.
Task<Result<void>> DeviceRemover::check_loss(Id128 device, std::string path, bool lost) {
  DeviceSet::Condition condition = co_await devices_.condition_of(device);
  // When one shard has found the device failed, the others learn of it in a moment (StorageService::watch_health).
  Backoff backoff(node_.home(), {milliseconds(100)}, node_.home().now() + seconds(2), map_.stopping());
  while (condition.fenced && condition.working_groups > 0 && co_await backoff.wait())
    condition = co_await devices_.condition_of(device);
  const uint32_t groups = map_.groups_on(device);
  if (!condition.trouble) {
    co_return Error(Errc::condition_failed,
                    fmt::format("device {} is working and holds {} groups: drain it first, and wait until it is empty",
                                path, groups));
  }
  // They would go on taking writes while they are given up; and nobody needs to lose them.
  if (condition.working_groups > 0) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("{} of the {} groups on device {} are still working: drain it first, then remove it with --lost",
                    condition.working_groups, groups, path));
  }
  const uint32_t sole_copies = map_.current().is_cluster() ? groups : groups - map_.replicas_on(device);
  if (lost || sole_copies == 0) co_return Result<void>{};
  std::optional<uint64_t> used = condition.used_bytes;
  if (devices_.find_missing(device) != nullptr) used = co_await usage_.last_bytes_of(device);
  const std::string bytes = used && sole_copies == groups ? "about " + format_size(*used) : "an unknown amount";
  const std::string_view cure = devices_.find_missing(device) != nullptr
                                    ? "reattach the device"
                                    : "drain it first, to save the data that is still readable";
  co_return Error(Errc::condition_failed,
                  fmt::format("device {} holds {} groups with {} of data that has no other copy: {}. cairn check lost "
                              "names the objects and volumes. To discard the "
                              "data permanently: cairn device remove {} --lost",
                              path, sole_copies, bytes, cure, device.to_string().substr(0, 8)));
}

Task<Result<void>> DeviceRemover::give_up_replicas(Id128 device, std::string path, bool lost) {
  if (devices_.count() == 1) {
    co_return Error(Errc::condition_failed,
                    fmt::format("{} is this node's only device: add another first, or use cairn node remove", path));
  }
  if (map_.groups_on(device) == 0 && map_.current().find_device(device)->draining) co_return Result<void>{};
  // A device that works is refused as on a single node.
  if (!(co_await devices_.condition_of(device)).trouble) CO_TRY(co_await check_loss(device, path, false));
  // Before the drain starts new copies, because a group drops no voter while it has a learner.
  CO_TRY(co_await map_.write_off(device, lost));
  CO_TRY(co_await map_.set_draining(device, true));
  Backoff backoff(node_.home(), {milliseconds(50)}, node_.home().now() + kGiveUpReplicasTime, map_.stopping());
  while (map_.replicas_on(device) > 0) {
    if (!co_await backoff.wait()) {
      co_return Error(Errc::unavailable,
                      fmt::format("{} groups still have a replica on {}; it is being drained. See cairn health, and "
                                  "run this again; if too few copies or fragments are left, --lost discards that data",
                                  map_.replicas_on(device), path));
    }
    CO_TRY(co_await map_.write_off(device, lost));
  }
  co_return Result<void>{};
}

Task<Result<void>> DeviceRemover::recreate_groups(Id128 device, const OwnDevice* own,
                                                  std::vector<control::Move> homes) {
  const control::DeviceEntry entry = *map_.current().find_device(device);
  CO_TRY(const bool no_key_copy, co_await NoKeyCopy(map_.control_store()).has(device));
  if (own == nullptr && no_key_copy) {
    // Without the session counter, new objects would get the data ids of existing ones.
    if (map_.current().locate(control::kSystemGroup)->device == device) {
      co_return Error(
          Errc::condition_failed,
          "this device has the only copy of the bucket names, users and volume catalog, so the node can't go "
          "on without it: reattach it, or create a new node");
    }
    CO_TRY(co_await clear_directory_keys(node_, entry.first_shard, entry.shards));  // a part of a copy
  }
  Registry registry;
  const auto keys_of = [&](uint32_t shard) {
    if (own == nullptr) return view_directory_keys(node_, shard, registry);
    return own->store->view(shard - entry.first_shard, node_.home(), registry, "");
  };
  LostGroups lost(
      {.loop = node_.home(), .reactors = node_.parts, .mover = map_.mover(), .node = node_.id(), .store_of = keys_of});
  co_return co_await lost.begin_anew(device, homes, map_.stopping());
}

Task<Result<void>> DeviceRemover::give_up_groups(Id128 device) {
  co_await map_.rebalancer().rest();
  const OwnDevice* own = devices_.find(device).value_or(nullptr);
  if (own != nullptr && !own->is_self_contained()) own = nullptr;
  const auto load = co_await map_.mover().load();
  auto homes = load ? control::homes_after_loss(map_.current(), *load, device) : load.error();
  Result<void> done = homes ? co_await recreate_groups(device, own, *homes) : homes.error();
  // A failed device may or may not be readable.
  if (own != nullptr && homes && (done.code() == Errc::io_error || done.code() == Errc::corrupt)) {
    done = co_await recreate_groups(device, nullptr, *homes);
  }
  map_.rebalancer().go_on();
  co_return done;
}

}  // namespace cairn::node
