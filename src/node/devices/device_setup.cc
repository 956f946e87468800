#include "node/devices/device_setup.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "engine/examined_device.h"
#include "engine/shard_format.h"
#include "engine/uring_device.h"
#include "node/cluster/cluster_file.h"
#include "node/devices/concurrently.h"
#include "node/devices/device_file.h"
#include "node/devices/device_search.h"
#include "node/devices/foreign_signatures.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/devices/outdated_copies.h"
#include "node/directory/files.h"
#include "node/machine/task_limit.h"
#include "node/store/header_check.h"
#include "reactor/offload_start.h"

namespace cairn::node {
namespace {

Error in_words(Error error, const std::string& path) {
  if (error.message().empty())
    error =
        Error(error.code(), fmt::format("a request to it has failed ({}); see the kernel's log", error.to_string()));
  return std::move(error).with_context(fmt::format("device {}", path));
}

// The remembered path, for people.
std::string known_path(const DataDirectory& directory, Id128 device) {
  const auto known = std::ranges::find(directory.devices(), device, &KnownDevice::id);
  return known == directory.devices().end() ? "its previous path" : known->path;
}

Error nothing_there() { return {Errc::not_found, "the path does not exist"}; }

Error another_one() { return {Errc::not_found, "the path now holds a blank, partly formatted or different device"}; }

// Why a start can't go on: what is at `path` is no device of ours, and `missing` is needed.
Error instead_of(const DeviceSetup& setup, const std::string& path, const Error& error, Id128 missing) {
  if (error.code() != Errc::not_found) return error;
  return Error(Errc::corrupt,
               fmt::format("device {} is blank, partly formatted or a different device, but this node stores its data "
                           "on device {} ({}): attach that device, or set device.path to its current path. If a "
                           "cluster member has lost all its devices, run 'cairn node remove NODE --dead' on another "
                           "node, and join again with an empty data directory",
                           path, missing.to_string(), known_path(setup.directory, missing)));
}

// Whether a disk that is in use, or of another cluster, has merely taken over the path of a missing device. Blocks.
bool is_unrelated_disk(const std::string& path, const Error& error, const std::vector<control::DeviceEntry>& missing) {
  if (error.code() != Errc::busy && error.code() != Errc::condition_failed) return false;
  const Result<Id128> id = read_device_id(path);
  return id && std::ranges::count(missing, *id, &control::DeviceEntry::id) == 0;
}

Error twice(const std::string& path, const std::string& other) {
  return Error(Errc::invalid_argument, fmt::format("{} and {} are the same device: list it only once", path, other));
}

// A header has more shards than the map while the device is growing.
engine::DeviceInfo with_shards(engine::DeviceInfo info, uint32_t shards) {
  info.geometry.shard_count = std::min(info.geometry.shard_count, shards);
  return info;
}

bool is_among(const OwnDevices& devices, const std::string& path) {
  return std::ranges::any_of(devices,
                             [&](const auto& device) { return engine::same_device(device->disk.path(), path); });
}

// The replicas that a recovery has dropped may be all that is left, and a start would replace the map that lists them.
// Without the system group the node could serve nothing in return.
Result<void> check_survivor_found(const control::ClusterMap& map, const OwnDevices& found) {
  const control::GroupEntry& group = map.groups[control::kSystemGroup.value];
  const auto has_replica = [&](const auto& own) {
    return std::ranges::count(group.replicas, own->info.device, &control::ReplicaEntry::device) > 0;
  };
  if (map.is_cluster() || !group.replicated() || std::ranges::any_of(found, has_replica)) return {};
  for (const auto& own : found) {
    if (!own->is_self_contained() || own->store->found_record()->map_epoch >= group.recovered) continue;
    return Error(Errc::condition_failed,
                 fmt::format("a recovery has given up the replicas on {0}, but device {1} "
                             "with the current ones is missing: attach it. If it is lost, you can go back to the "
                             "state of {0}: start with an empty data directory, device.path={0} and "
                             "--allow-missing-devices, and run cairn cluster recover",
                             own->disk.path(), group.replicas.front().device.to_string().substr(0, 8)));
  }
  return {};
}

void log_device(const OwnDevice& device) {
  LOG(info, "device {}: {}, {} shards, id {}{}", device.disk.path(), format_size(device.disk.size_bytes()),
      device.info.geometry.shard_count, device.info.device.to_string(),
      device.disk.is_rotational() ? ", a hard disk" : "");
}

Task<Result<void>> format_blank(const DeviceSetup& setup, OwnDevice& device) {
  auto info = co_await format_device(setup, device.disk, false);
  setup.progress->finish(device.disk.path());
  CO_TRY(device.info, std::move(info));
  co_return Result<void>{};
}

// Two paths may lead to one disk unnoticed, as a loop device and its file do. Both formats have then written to it.
Task<Result<void>> check_formatted_once(const DeviceSetup& setup, const OwnDevice& device,
                                        const std::vector<OwnDevice*>& formatted) {
  CO_TRY(const auto info, co_await recognise_device(setup, device.disk));
  for (const OwnDevice* other : formatted) {
    if (!info || other == &device || other->info.device != info->device) continue;
    Registry registry;
    engine::UringDevice ring(setup.reactor, device.disk, registry);
    CO_TRY(co_await engine::blank_device({ring, setup.pool}));
    co_return twice(other->disk.path(), device.disk.path());
  }
  co_return Result<void>{};
}

Task<Result<void>> warn_if_slow(const DeviceSetup& setup, const engine::DiskFile& disk) {
  CO_TRY(const DeviceProbe measured, co_await probe_device(setup, disk));
  if (const auto warning = warning_of(measured)) LOG(warn, "device {}: {}", disk.path(), *warning);
  co_return Result<void>{};
}

Task<Result<void>> format_all(const DeviceSetup& setup, std::vector<OwnDevice*> blank) {
  const auto for_all = [&](DeviceStep step) { return run_concurrently(setup.reactor, blank.size(), std::move(step)); };
  setup.progress->begin("formatting", paths_of(blank));
  // A refusal must leave all of them blank, or the next attempt to join would refuse the others.
  CO_TRY(first_failure(co_await for_all([&](size_t i) { return check_unused_disk(setup.reactor, blank[i]->disk); })));
  const StepResults formatted = co_await for_all([&](size_t i) { return format_blank(setup, *blank[i]); });
  CO_TRY(first_failure(co_await for_all([&](size_t i) { return check_formatted_once(setup, *blank[i], blank); })));
  CO_TRY(first_failure(formatted));
  co_return first_failure(co_await for_all([&](size_t i) { return warn_if_slow(setup, blank[i]->disk); }));
}

}  // namespace

Error unwanted_device(const DeviceSetup& setup, Id128 device) {
  const control::DeviceEntry* entry = setup.map->find_device(device);
  if (entry == nullptr || entry->node == setup.directory.identity().node_id) return another_one();
  return Error(Errc::not_found, fmt::format("the path now holds a different device, {} of node {}",
                                            entry->id.to_string().substr(0, 8), entry->node.to_string().substr(0, 8)));
}

Result<void> open_store(const DeviceSetup& setup, OwnDevice& device) {
  TRY(close_device_to_others(device.disk));
  if (!device.info.has_store) {
    // A store's scrubber does this for the others.
    kv::PosixDevice raw(device.disk.fd());
    if (repair_header(raw, device.info.device).repaired_pages > 0) {
      LOG(warn, "device {}: repaired a corrupt copy of its header", device.disk.path());
    }
    return {};
  }
  auto store = DeviceStore::open(device.disk, device.info, setup.store_options());
  if (!store) return in_words(std::move(store).error(), device.disk.path());
  // An older record of another node is that of a move to this one that a crash has interrupted.
  const std::optional<NodeRecord>& record = (*store)->found_record();
  if (record && record->node != setup.directory.identity().node_id && record->map_epoch > setup.map_epoch) {
    return Error(Errc::already_exists, fmt::format("device {} belongs to node {}", device.disk.path(),
                                                   record->node.to_string().substr(0, 8)));
  }
  device.store = *std::move(store);
  return {};
}

std::vector<std::string> DeviceSetup::paths() const {
  if (!settings.device_paths.empty()) return settings.device_paths;
  return {directory.default_device_path()};
}

Task<Result<std::optional<engine::DeviceInfo>>> recognise_device(const DeviceSetup& setup,
                                                                 const engine::DiskFile& disk) {
  Registry registry;
  engine::UringDevice device(setup.reactor, disk, registry);
  auto opened = co_await engine::examine_device({device, setup.pool});
  if (opened.code() == Errc::not_found || opened.code() == Errc::unavailable) {
    co_return std::optional<engine::DeviceInfo>();
  }
  if (!opened) co_return in_words(std::move(opened).error(), disk.path());
  if (opened->has_unexpected_pages) {
    // A search that fails must not cost the node a device.
    const Result<void> checked = co_await check_no_signature(setup.reactor, disk, SignatureRange::first_mib);
    if (checked.code() == Errc::already_exists) co_return checked.error();
  }
  const Id128 cluster = setup.directory.identity().cluster_id;
  if (opened->info.cluster != cluster) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("device {} belongs to another cluster ({}), not to that of {} ({}): use its own data "
                    "directory, or zero its first MiB to discard its data",
                    disk.path(), opened->info.cluster.to_string(), setup.directory.path(), cluster.to_string()));
  }
  co_return std::optional(opened->info);
}

Task<Result<engine::DeviceInfo>> format_device(const DeviceSetup& setup, const engine::DiskFile& disk, bool again) {
  CO_TRY(close_device_to_others(disk));
  LOG(info, "formatting device {}", disk.path());
  Registry registry;
  engine::UringDevice device(setup.reactor, disk, registry);
  const engine::FormatOptions options{
      .cluster = setup.directory.identity().cluster_id,
      .shards = resolve_shards(setup.settings, setup.machine, disk.size_bytes(), disk.is_rotational()),
      .force = again,
      .zero_journals = !disk.is_block_device()};
  auto formatted = co_await engine::format_device({device, setup.pool}, options, setup.rng);
  if (!formatted) co_return in_words(std::move(formatted).error(), disk.path());
  co_return *std::move(formatted);
}

Task<Result<void>> format_shards(const DeviceSetup& setup, const engine::DiskFile& disk, engine::DeviceInfo info,
                                 uint32_t first) {
  Registry registry;
  engine::UringDevice device(setup.reactor, disk, registry);
  for (uint32_t shard = first; shard < info.geometry.shard_count; ++shard) {
    CO_TRY(co_await engine::format_shard(device, setup.pool, info.extent(shard)));
  }
  co_return Result<void>{};
}

Task<Result<void>> create_store_database(const DeviceSetup& setup, OwnDevice& device) {
  DeviceStore& store = *device.store;
  CO_TRY(co_await offload(store.helpers(), setup.reactor, [&store] { return store.create_database(); }));
  Registry registry;
  engine::UringDevice ring(setup.reactor, device.disk, registry);
  co_return co_await engine::mark_device_store({ring, setup.pool});
}

Task<Result<void>> create_first_store(const DeviceSetup& setup, OffloadPool& helpers, OwnDevice& device) {
  if (device.store == nullptr) {
    CO_TRY(device.store, co_await offload(helpers, setup.reactor, [&] {
             return DeviceStore::format(device.disk, device.info, setup.store_options(), true);
           }));
  }
  co_return co_await create_store_database(setup, device);
}

Task<Result<DeviceProbe>> probe_device(const DeviceSetup& setup, const engine::DiskFile& disk) {
  Registry registry;
  engine::UringDevice device(setup.reactor, disk, registry);
  co_return co_await probe_device(engine::DeviceContext{device, setup.pool}, setup.rng);
}

Task<Result<OwnDevices>> make_devices(const DeviceSetup& setup) {
  OwnDevices devices;
  std::vector<OwnDevice*> blank;
  for (const std::string& path : setup.paths()) {
    setup.progress->begin("opening devices", {path}, StartProgress::Announce::if_slow);
    for (const auto& other : devices) {
      if (engine::same_device(other->disk.path(), path)) co_return twice(other->disk.path(), path);
    }
    CO_TRY(check_device_encryption(setup.settings, path));
    CO_TRY(auto disk, find_or_create_device(path, setup.settings));
    CO_TRY(auto info, co_await recognise_device(setup, disk));
    if (info && setup.blank_only) {
      co_return Error(
          Errc::condition_failed,
          fmt::format(
              "device {} holds data of another node of this cluster; zero "
              "its first MiB to discard that data, use another device, or start without --join to recover that node",
              path));
    }
    // A loop device and the file behind it, say.
    for (const auto& other : devices) {
      if (info && other->info.device == info->device) co_return twice(other->disk.path(), path);
    }
    devices.push_back(std::make_unique<OwnDevice>(std::move(disk), info.value_or(engine::DeviceInfo{})));
    if (!info) blank.push_back(devices.back().get());
  }
  CO_TRY(co_await format_all(setup, std::move(blank)));
  StepResults opened(devices.size());
  run_on_threads(devices.size(), [&](size_t i) { opened[i] = open_store(setup, *devices[i]); });
  CO_TRY(first_failure(opened));
  for (const auto& device : devices) log_device(*device);
  co_return devices;
}

Task<void> restore_lost_header(const DeviceSetup& setup, const engine::DiskFile& disk,
                               std::vector<control::DeviceEntry> wanted) {
  std::optional<OffloadPool> thread;
  if (const Result<void> started = start_offload_pool(thread, "cairn-header", 1); !started) {
    LOG(warn, "device {} can't be checked for a lost header: {}", disk.path(), started.error().message());
    co_return;
  }
  kv::PosixDevice raw(disk.fd());
  const auto shard = co_await offload(*thread, setup.reactor, [&] { return shard_behind_lost_header(raw); });
  if (!shard) co_return;
  const auto entry = std::ranges::find(wanted, shard->device, &control::DeviceEntry::id);
  if (entry == wanted.end()) co_return;
  const Result<void> checked = co_await check_header_restorable(setup, *thread, disk);
  if (checked.code() == Errc::already_exists) {
    LOG(warn, "the lost header of device {} is not restored: {}", entry->id.to_string(), checked.error().message());
    co_return;
  }
  const engine::DeviceInfo info{
      .device = entry->id,
      .cluster = setup.directory.identity().cluster_id,
      .geometry = {.shard_count = entry->shards, .shard_bytes = shard->length, .journal_bytes = shard->journal_bytes},
      .has_store = true};
  if (info.geometry.end() > disk.size_bytes()) co_return;
  const bool is_restored = co_await offload(*thread, setup.reactor, [&] {
    if (!DeviceStore::open(disk, info, setup.store_options())) return false;
    return rewrite_header(raw, info, disk.size_bytes()).has_value();
  });
  if (is_restored) LOG(warn, "device {}: restored its lost header; to verify its data: cairn check scrub", disk.path());
}

Task<Result<FoundDevices>> find_devices(const DeviceSetup& setup, std::vector<control::DeviceEntry> wanted) {
  if (wanted.empty()) {
    co_return Error(Errc::condition_failed,
                    "all devices of this node have moved to other nodes: remove it with cairn node remove --dead");
  }
  DeviceSearch search(setup, wanted);
  DeviceSearch::Outcome outcome = co_await search.run();
  FoundDevices found{.devices = std::move(outcome.devices), .missing = {}};
  for (const auto& device : found.devices) log_device(*device);
  wanted = std::move(outcome.missing);
  auto& obstacles = outcome.obstacles;
  const bool clustered = exists(ClusterFile::path_in(setup.directory.path()));
  const bool can_rebuild = clustered && outcome.has_corrupt_store;
  const bool can_start = !found.devices.empty() || can_rebuild;
  for (auto& [path, error] : obstacles) {
    // The original error would advise to unmount or erase that disk.
    if (can_start && !wanted.empty() && is_unrelated_disk(path, error, wanted)) error = another_one();
    if (!wanted.empty() && error.code() == Errc::already_exists)
      error =
          Error(error.code(),
                fmt::format("another disk may have taken this name, so check it with lsblk -f before you erase it; {}",
                            error.message()));
    // A file system turns read-only when its disk fails, and another user's disk may take over a dead one's name.
    const bool is_missing = means_missing(error.code()) || error.code() == Errc::permission_denied;
    if (!wanted.empty() && (!can_start || !is_missing)) {
      co_return instead_of(setup, path, error, wanted.front().id);
    }
    LOG(warn, "device {} isn't used: {}", path, error.message());
  }
  for (const control::DeviceEntry& entry : wanted) {
    const std::string path = known_path(setup.directory, entry.id);
    const auto obstacle = std::ranges::find(obstacles, path, &std::pair<std::string, Error>::first);
    // Only without an obstacle, because the path of a hung disk must not be touched.
    const auto absent = [&] { return is_among(found.devices, path) ? another_one() : nothing_there(); };
    found.missing.push_back({.id = entry.id,
                             .path = path,
                             .shards = entry.shards,
                             .first_shard = entry.first_shard,
                             .why = obstacle == obstacles.end() ? absent() : obstacle->second});
  }
  CO_TRY(check_survivor_found(*setup.map, found.devices));
  if (found.devices.size() == 1)
    found.devices.front()->stays_open = clustered && found.devices.front()->is_self_contained();
  if (can_start) co_return found;
  co_return Error(Errc::not_found, fmt::format("device {} ({}) is missing, and this node stores its data there; "
                                               "reattach it, or set device.path to its current path",
                                               found.missing.front().path, found.missing.front().id.to_string()));
}

Task<Result<std::unique_ptr<OwnDevice>>> open_without_store(const DeviceSetup& setup, OffloadPool& helpers,
                                                            const MissingDevice& device) {
  CO_TRY(setup.hung_disks.check(device.path));
  // Whoever is about to let go of it has until the next look.
  CO_TRY(auto disk, co_await offload(helpers, setup.reactor, [&]() -> Result<engine::DiskFile> {
           if (!exists(device.path)) return nothing_there();
           if (auto allowed = check_device_encryption(setup.settings, device.path); !allowed) return allowed.error();
           return open_disk(device.path, setup.settings);
         }));
  CO_TRY(const auto info, co_await recognise_device(setup, disk));
  if (!info || info->device != device.id) {
    co_return another_one();
  }
  co_return std::make_unique<OwnDevice>(std::move(disk), with_shards(*info, device.shards), device.first_shard);
}

Task<Result<std::unique_ptr<OwnDevice>>> find_again(const DeviceSetup& setup, OffloadPool& helpers,
                                                    const MissingDevice& device) {
  CO_TRY(auto own, co_await open_without_store(setup, helpers, device));
  const uint64_t position =
      co_await offload(helpers, setup.reactor, [&] { return stored_journal_position(setup.directory, device.id); });
  CO_TRY(co_await check_not_outdated(setup, own->disk, own->info, position));
  const Result<void> headroom = co_await offload(helpers, setup.reactor, [] { return check_threads_for_device(); });
  if (!headroom) {
    LOG(warn, "device {} stays offline: {}", device.path, headroom.error().message());
    co_return headroom.error();
  }
  CO_TRY(co_await offload(helpers, setup.reactor, [&] { return open_store(setup, *own); }));
  if (own->is_self_contained() && own->store->found_record()->map_epoch > setup.map_epoch) {
    co_return Error(Errc::condition_failed, "the device has a newer cluster map than this node: restart the node");
  }
  co_return own;
}

}  // namespace cairn::node
