#include "node/devices/changes/device_adder.h"

#include <fmt/format.h>

#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/log.h"
#include "base/reason.h"
#include "cluster/media_classes.h"
#include "cluster/tolerance.h"
#include "engine/device_header.h"
#include "engine/sealed_block.h"
#include "kv/raw_device.h"
#include "node/devices/device_file.h"
#include "node/devices/foreign_signatures.h"
#include "node/devices/hardware/encryption_checks.h"
#include "node/devices/hardware/first_disks.h"
#include "node/devices/hardware/sysfs_disk.h"
#include "node/devices/outdated_copies.h"
#include "node/directory/files.h"
#include "node/machine/task_limit.h"
#include "node/store/directory_keys.h"
#include "node/store/header_check.h"
#include "node/store/headerless_device.h"
#include "reactor/turn.h"

namespace cairn::node {
namespace {

Error lost_header_error(const std::string& path, Id128 device, bool is_blank) {
  const std::string id = device.to_string().substr(0, 8);
  if (is_blank) {
    return Error(
        Errc::condition_failed,
        fmt::format("{0} is device {1} of this cluster. Its first MiB has been zeroed, so its data can't be read; "
                    "see cairn health. To erase the rest and add it as a new device: cairn device add {0} --format",
                    path, id));
  }
  return Error(
      Errc::condition_failed,
      fmt::format("{0} is device {1} of this cluster, and has lost its header. If its metadata is intact, its own "
                  "node restores the header at a start, or when you add it there without --format. "
                  "Otherwise remove it before you erase it: cairn device remove {1}",
                  path, id));
}

// Identifies a device of `cluster` that is too small for its shards. The result has no geometry. Blocks.
std::optional<engine::DeviceInfo> identify_truncated(const engine::DiskFile& disk, Id128 cluster) {
  kv::PosixDevice raw(disk.fd());
  const auto header = read_header(raw).value_or(std::nullopt);
  if (!header || header->cluster != cluster) return std::nullopt;
  if (engine::geometry_of(*header, disk.size_bytes()).code() != Errc::invalid_argument) return std::nullopt;
  return engine::DeviceInfo{.device = header->device, .cluster = cluster, .geometry = {}};
}

}  // namespace

Task<Result<admin::DeviceAdded>> DeviceAdder::add(std::string path, bool format) {
  if (path.empty() || path.front() != '/') {
    co_return Error(Errc::invalid_argument, fmt::format("'{}' is not an absolute path: it must begin with /", path));
  }
  CO_TRY(co_await node_.hung_disks.probe_async(&node_.home(), path, map_.stopping()));
  CO_TRY(co_await devices_.lock());
  const Turn turn(devices_.changing());
  CO_TRY(co_await node_.blocking([] { return check_threads_for_device(); }));
  CO_TRY(co_await node_.blocking([&] { return check_device_encryption(node_.settings, path); }));
  for (const auto& own : devices_.open()) {
    if (!is_path_of(own->disk, path)) continue;
    if (format)
      co_return Error(Errc::already_exists, Reason::device_in_cluster,
                      fmt::format("this node is using {}; to format it, remove it first", path));
    CO_TRY(auto restored, co_await wipes_.restore_header(own.get()));
    if (restored) co_return *std::move(restored);
    co_return co_await growth_.add_again(own.get(), path);
  }
  if (salvager_.status().running && engine::same_device(salvager_.status().path, path))
    co_return Error(Errc::busy,
                    fmt::format("fragments are being taken back from {0}; to wait: cairn device salvage {0}", path));
  if (!exists(node_.directory.store_path())) {
    co_return Error(
        Errc::condition_failed,
        fmt::format("{} has been deleted, so this node can't take a device; see cairn health before you stop it",
                    node_.directory.store_path()));
  }
  const Id128 unerased = co_await eraser_.interrupt(path);
  CO_TRY(co_await devices_.wait_until_released(path));
  if (!format) {
    CO_TRY(co_await close_if_replugged(path));
    CO_TRY(auto back, co_await search_.take_back_from(path));
    if (back) co_return *std::move(back);
    CO_TRY(const auto movable, co_await moves_.find_movable(path));
    if (movable) co_return co_await moves_.move_here(*movable, path);
  }
  Result<admin::DeviceAdded> added = co_await add_new(std::move(path), format);
  if (added && !unerased.is_zero()) co_await eraser_.forget(unerased);
  co_return added;
}

// A disk that is plugged in again gets a new device number, while the node still has the dead one open.
Task<Result<void>> DeviceAdder::close_if_replugged(std::string path) {
  const Result<Id128> id = co_await node_.blocking([&] { return read_device_id(path); });
  OwnDevice* own = id ? devices_.find(*id).value_or(nullptr) : nullptr;
  if (own == nullptr) co_return Result<void>{};
  if ((co_await devices_.condition_of(*id)).hangs) {
    co_return Error(Errc::already_exists, fmt::format("{} is already device {}, whose requests to {} hang; detach the "
                                                      "hung disk so that they fail, then add it again",
                                                      path, id->to_string().substr(0, 8), own->disk.path()));
  }
  const bool is_readable = co_await node_.blocking([own] {
    kv::PosixDevice raw(own->disk.fd());
    return read_device_id(raw).has_value();
  });
  // A copy must not displace a device that still works.
  if (is_readable) co_return Result<void>{};
  co_await map_.rebalancer().rest();
  co_await store_journal_positions(node_, map_.current());  // by which an outdated copy is refused
  co_await devices_.take_offline(own, Error(Errc::io_error, "it can't be read"), DeviceSet::Requests::fail);
  map_.rebalancer().go_on();
  map_.rebalancer().wake();
  co_return Result<void>{};
}

// Only device.protection promises separate disks. Other nodes may use partitions on purpose.
Task<Result<std::string>> DeviceAdder::check_separate_disk(std::string path, std::string disk) {
  co_await shared_disks_.update();
  const std::vector<std::string> others = shared_disks_.devices_on(disk);
  if (others.empty() || !cluster::relies_on_separate_disks(map_.current())) co_return std::string();
  std::string problem =
      fmt::format("{} and device {} are both on the disk {}, and would fail together", path, others.front(), disk);
  if (protection_of(node_.settings)) co_return Error(Errc::invalid_argument, problem + "; add each disk once");
  co_return problem;
}

Task<Result<admin::DeviceAdded>> DeviceAdder::add_new(std::string path, bool format) {
  const auto hardware = co_await node_.blocking([&] { return SysfsDisk::at(path); });
  std::string sharing;
  if (hardware) {
    CO_TRY(hardware->check_usable(path));
    CO_TRY(sharing, co_await check_separate_disk(path, hardware->name));
  }
  CO_TRY(auto own, co_await prepare(path, format));
  CO_TRY(const DeviceProbe measured, co_await probe_device(devices_.setup(), own->disk));
  CO_TRY(co_await clear_directory_keys(node_, own->first_shard, own->info.geometry.shard_count));
  const Id128 id = own->info.device;
  const uint32_t shards = own->info.geometry.shard_count;
  CO_TRY(co_await node_.blocking([&] { return node_.directory.remember_device({id, own->disk.path()}); }));
  OwnDevice* device = own.get();
  // Its shards are there before any map sends somebody to them.
  Result<void> joined = co_await devices_.attach(std::move(own));
  if (joined) {
    co_await shared_disks_.update();
    joined = co_await map_.change([&](control::ClusterMap& map) {
      if (map.find_device(id) != nullptr) return;
      map.devices.push_back({.id = id, .node = node_.id(), .shards = shards, .first_shard = device->first_shard});
      if (hardware) map.devices.back().device_class = hardware->media(device->disk.is_rotational());
      cluster::settle_media_classes(map, map.devices.size() - 1);
    });
  }
  if (!joined) {
    if (joined.code() != Errc::closed && joined.code() != Errc::timed_out) co_await undo_add(id);
    co_return std::move(joined).error().with_context(fmt::format("device {}", path));
  }
  auto warning = warning_of(measured);
  if (const auto unit = hardware.and_then(&SysfsDisk::write_unit_warning))
    warning = warning ? fmt::format("{}; {}", *warning, *unit) : *unit;
  if (!sharing.empty()) warning = warning ? fmt::format("{}; {}", sharing, *warning) : sharing;
  LOG(info, "added device {} ({}) with {} shards", device->disk.path(), id.to_string(), shards);
  if (warning) LOG(warn, "device {}: {}", device->disk.path(), *warning);
  map_.rebalancer().wake();
  co_return admin::DeviceAdded{.id = id, .shards = shards, .warning = warning.value_or("")};
}

// Opened, and formatted when nobody needs what is on it.
Task<Result<std::unique_ptr<OwnDevice>>> DeviceAdder::prepare(std::string path, bool format) {
  CO_TRY(auto disk, co_await node_.blocking([&] { return find_or_create_device(path, node_.settings); }));
  auto own = std::make_unique<OwnDevice>(std::move(disk), engine::DeviceInfo{});
  const DeviceSetup with = devices_.setup();
  auto recognised = co_await recognise_device(with, own->disk);
  const auto shard = co_await node_.blocking([&own] {
    kv::PosixDevice raw(own->disk.fd());
    return shard_behind_lost_header(raw);
  });
  // The error of recognise_device() would advise erasing it.
  if (shard && map_.current().find_device(shard->device) != nullptr && (!recognised || !format)) {
    // A signature may be all that keeps its header from being restored.
    CO_TRY(co_await check_header_restorable(with, node_.helpers, own->disk));
    co_return lost_header_error(path, shard->device, recognised.has_value());
  }
  const Id128 cluster = node_.directory.identity().cluster_id;
  if (format && recognised.code() == Errc::invalid_argument) {
    const auto truncated = co_await node_.blocking([&] { return identify_truncated(own->disk, cluster); });
    if (truncated && map_.current().find_device(truncated->device) == nullptr) recognised = truncated;
  }
  if (shard && map_.current().find_device(shard->device) == nullptr) {
    const auto former = co_await node_.blocking([&] { return identify_by_store(own->disk, cluster); });
    if (former) recognised = former;
  }
  CO_TRY(const auto found, std::move(recognised));
  if (found && map_.current().find_device(found->device) != nullptr) {
    co_return Error(Errc::already_exists,
                    fmt::format("{} is already device {} of this cluster{}", path, found->device.to_string(),
                                format ? "; add it without --format, or remove it first" : ", under another path"));
  }
  if (found && !format) {
    co_return Error(
        Errc::condition_failed, Reason::former_device,
        fmt::format("{0} is the former device {1} of this cluster, and may still hold its data. To take back "
                    "what coded pools lack: cairn device salvage {0}. To erase it: cairn device add {0} --format",
                    path, found->device.to_string().substr(0, 8)));
  }
  if (shard && !format && co_await node_.blocking([&] { return has_unidentified_data(own->disk); })) {
    co_return Error(Errc::condition_failed,
                    fmt::format("{0} was Cairn's device {1} and may still hold its data, but has neither a header nor "
                                "readable metadata. To erase it: cairn device add {0} --format",
                                path, shard->device.to_string().substr(0, 8)));
  }
  if (format) {
    CO_TRY(co_await check_no_signature(node_.home(), own->disk, SignatureRange::whole_device));
  } else {
    CO_TRY(co_await check_unused_disk(node_.home(), own->disk));
  }
  CO_TRY(own->info, co_await format_device(with, own->disk, found.has_value()));
  own->first_shard = map_.current().next_shard(node_.id());
  co_return own;
}

Task<void> DeviceAdder::undo_add(Id128 device) {
  const std::unique_ptr<OwnDevice> closed = co_await devices_.detach(device);
  ASSERT(closed != nullptr);
  if (map_.current().find_device(device) == nullptr) (void)co_await devices_.erase(closed.get());
  (void)co_await node_.blocking([&] { return node_.directory.forget_device(device); });
}

}  // namespace cairn::node
