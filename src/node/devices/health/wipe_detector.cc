#include "node/devices/health/wipe_detector.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/log.h"
#include "cluster/survey.h"
#include "node/directory/files.h"
#include "node/store/header_check.h"
#include "node/store/rebuild_check.h"

namespace cairn::node {
namespace {

uint64_t count_bad_pages(const StorageNode& node, Id128 device) {
  uint64_t pages = 0;
  for (const StorageNode::OwnShard& own : node.shards()) {
    if (own.device == device)
      pages += own.shard->scrub_status().damaged_pages + own.shard->scrub_status().repaired_pages;
  }
  return pages;
}

bool holds_only_copy(const control::ClusterMap& map, Id128 device) {
  return std::ranges::any_of(map.groups, [&](const control::GroupEntry& group) {
    return !map.code_of(group.pool) && group.replicas.size() == 1 && group.replicas.front().device == device;
  });
}

bool lacks_redundancy(const control::ClusterMap& map) { return !map.is_cluster() && map.redundant_groups() == 0; }

bool is_move_target(const Rebalancer& rebalancer, Id128 device) {
  const std::optional<Rebalancer::Current>& current = rebalancer.current();
  return current && current->move.to.device == device;
}

bool is_drain_target(const control::ClusterMap& map, Id128 device) {
  const control::DeviceEntry* entry = map.find_device(device);
  return entry != nullptr && !entry->draining && std::ranges::any_of(map.devices, &control::DeviceEntry::draining);
}

// Errors: not_found (it is deleted, and its data lasts while it is open), io_error.
Result<void> check_device_file(const engine::DiskFile& disk) {
  if (disk.is_block_device()) {
    // An unplugged disk has no size, and its requests report that.
    uint64_t bytes = 0;
    if (::ioctl(disk.fd(), BLKGETSIZE64, &bytes) == 0 && bytes > 0 && bytes < disk.size_bytes())
      return Error(Errc::io_error, "it has shrunk");
    return {};
  }
  // Cached attributes must do, because a file system that hangs would block the reactor.
  constexpr unsigned kFields = STATX_SIZE | STATX_NLINK;
  struct statx file{};
  if (::statx(disk.fd(), "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, kFields, &file) != 0 ||
      (file.stx_mask & kFields) != kFields)
    return {};
  if (std::cmp_less(file.stx_size, disk.size_bytes())) return Error(Errc::io_error, "its file has been truncated");
  if (file.stx_nlink == 0) return Error(Errc::not_found, "its file has been deleted");
  return {};
}

std::string wipe_alarm_key(Id128 device) { return "wiped/" + device.to_string(); }

Task<void> set_wiped(const NodeContext* node, Id128 device, bool is_wiped) {
  co_await node->parts.visit([&](Part& part) {
    auto& wiped = part.storage().groups().fitness().wiped_devices;
    if (is_wiped) {
      wiped.insert(device);
    } else {
      wiped.erase(device);
    }
  });
}

Error overwritten_error() { return {Errc::io_error, "it has been overwritten"}; }

// While its metadata moves to the device, the version that the header had is unknown.
bool can_restore_header(const OwnDevice& device) {
  return check_device_file(device.disk) && (device.store == nullptr || device.is_self_contained());
}

std::string cure_of_wiped(const OwnDevice& device, Id128 node, bool has_directory) {
  const std::string name = node.to_string().substr(0, 8);
  std::string cure = "keep that node running: ";
  if (has_directory) {
    cure += fmt::format("cairn device add PATH --node {0}, then cairn device drain {1}, then cairn device remove {1}",
                        name, device.info.device.to_string().substr(0, 8));
  } else {
    cure += "its data directory is gone too, so it can't take a new device; copy the data out with a client";
    if (device.is_self_contained() && check_device_file(device.disk).code() == Errc::not_found) {
      cure += fmt::format(
          ". Or save each deleted device on that machine: kill -STOP {0}; cp /proc/{0}/fd/{1} FILE; "
          "once all are saved, kill -KILL {0}, and start cairnd with an empty data directory and those files in "
          "device.path",
          ::getpid(), device.disk.fd());
    }
  }
  if (!can_restore_header(device)) return cure;
  return fmt::format(
      "{}. If cairn check scrub finds only its header corrupt, restore that instead: cairn device add {} --node {}",
      cure, device.disk.path(), name);
}

}  // namespace

// Bad pages and metadata files, apart from the header.
Task<uint64_t> WipeDetector::count_damage(const OwnDevice* device) {
  uint64_t count = 0;
  if (device->is_self_contained()) {
    const auto damage = device->store->scrubber().status().damage;
    count = damage.size() - damage.count(kHeaderDamage);
  }
  co_await node_.parts.visit([&](Part& part) { count += count_bad_pages(part.storage(), device->info.device); });
  co_return count;
}

Task<bool> WipeDetector::is_header_gone(const OwnDevice* device) {
  const auto header = co_await recognise_device(devices_.setup(), device->disk);
  if (header) co_return !*header || (*header)->device != device->info.device;
  // A zeroed device looks foreign once the node has written near its start.
  co_return header.code() == Errc::corrupt || header.code() == Errc::already_exists ||
      header.code() == Errc::condition_failed;
}

Task<Result<void>> WipeDetector::check_not_wiped(const OwnDevice* device) {
  const Id128 id = device->info.device;
  CO_TRY(check_device_file(device->disk));
  if (const auto known = reported_.find(id); known != reported_.end()) co_return known->second;
  bool is_suspect = device->is_self_contained() && device->store->scrubber().status().damage.contains(kHeaderDamage);
  if (lacks_redundancy(map_.current())) {
    // No bad page is repaired, so health goes on reporting them. But intact data must not move to such a device.
    is_suspect |= is_drain_target(map_.current(), id) || is_move_target(map_.rebalancer(), id);
  } else {
    const uint64_t pages = co_await count_damage(device);
    is_suspect |= std::exchange(bad_pages_seen_[id], pages) != pages;
  }
  if (!is_suspect || (co_await devices_.condition_of(id)).trouble) co_return Result<void>{};
  if (co_await is_header_gone(device)) co_return overwritten_error();
  co_return Result<void>{};
}

Task<bool> WipeDetector::should_close(const OwnDevice* device) {
  const Id128 id = device->info.device;
  const Result<void> file = check_device_file(device->disk);
  if (file.code() == Errc::not_found || is_move_target(map_.rebalancer(), id) || !map_.is_protected(id) ||
      holds_only_copy(map_.current(), id))
    co_return false;
  if (!file) {
    // A truncation that took the header has left nothing to save.
    const auto header = co_await recognise_device(devices_.setup(), device->disk);
    if (!header || !*header) co_return true;
  } else if (co_await count_damage(device) == 0) {
    co_return false;  // the others may have corruption that nobody has noticed
  }
  if (!map_.has_planner()) co_return false;
  // The reports lag behind what this node knows of its own devices.
  std::vector<Id128> unreliable;
  unreliable.reserve(devices_.count());
  for (const auto& [other, why] : reported_) unreliable.push_back(other);
  for (const MissingDevice& gone : devices_.missing()) unreliable.push_back(gone.id);
  co_return can_serve_without(co_await map_.survey(), id, unreliable);
}

Task<void> WipeDetector::inspect(const OwnDevice* device) {
  ASSERT(devices_.is_locked());
  if (co_await is_header_gone(device)) co_await report(device, overwritten_error());
}

Task<Result<std::optional<admin::DeviceAdded>>> WipeDetector::restore_header(const OwnDevice* device) {
  ASSERT(devices_.is_locked());
  const Id128 id = device->info.device;
  const std::optional<admin::DeviceAdded> none;
  if (!can_restore_header(*device) || (co_await devices_.condition_of(id)).hangs) co_return none;
  if (!reported_.contains(id) && !co_await is_header_gone(device)) co_return none;
  engine::DeviceInfo info = device->info;
  info.has_store = device->is_self_contained();
  CO_TRY(co_await node_.blocking([&] {
    if (info.has_store) device->store->files().scrub_table();
    SharedDisk raw(device->disk);
    return rewrite_header(raw, info, device->disk.size_bytes());
  }));
  if (info.has_store) device->store->scrubber().start_pass();
  co_await forget(id);
  LOG(info, "device {}: restored its header", device->disk.path());
  std::string warning = "the device was in use, and its header is restored; to verify its data: cairn check scrub";
  if (const control::DeviceEntry* entry = map_.current().find_device(id); entry != nullptr && entry->draining)
    warning += fmt::format("; to keep it: cairn device drain {} --stop", id.to_string().substr(0, 8));
  co_return admin::DeviceAdded{.id = id, .shards = info.geometry.shard_count, .warning = std::move(warning)};
}

Task<void> WipeDetector::poll() {
  ASSERT(devices_.is_locked());
  for (const auto& [id, why] : std::map(reported_)) {
    if (!devices_.find(id)) co_await forget(id);
  }
  for (size_t i = devices_.open().size(); i-- > 0;) {
    OwnDevice* own = devices_.open()[i].get();
    const Id128 id = own->info.device;
    if (map_.current().find_device(id) == nullptr) continue;
    const Result<void> whole = co_await check_not_wiped(own);
    if (whole) continue;
    if (!co_await should_close(own)) {
      co_await report(own, whole.error());
      co_await start_drain(id);
      continue;
    }
    LOG(error, "device {} has failed: {}. See cairn health", own->disk.path(), whole.error().message());
    co_await devices_.take_offline(own, whole.error(), DeviceSet::Requests::fail);
  }
}

// Also keeps the planners from moving data to it, and from choosing its replicas as the ones to keep.
Task<void> WipeDetector::start_drain(Id128 device) {
  const control::ClusterMap& map = map_.current();
  const control::DeviceEntry* entry = map.find_device(device);
  if (entry == nullptr || map.devices.size() == 1 || !map_.has_planner()) co_return;
  // After an error, the next poll tries again.
  if (!entry->draining && co_await map_.set_draining(device, true)) map_.rebalancer().retry();
  if (!is_move_target(map_.rebalancer(), device)) co_return;
  // The move in flight would end by deleting its source.
  co_await map_.rebalancer().rest();
  map_.rebalancer().go_on();
  map_.rebalancer().wake();
}

Task<void> WipeDetector::forget(Id128 device) {
  reported_.erase(device);
  node_.alarms().clear(wipe_alarm_key(device));
  co_await set_wiped(&node_, device, false);
}

Task<void> WipeDetector::report(const OwnDevice* device, Error why) {
  const Id128 id = device->info.device;
  if (reported_.insert_or_assign(id, why).second) {
    LOG(error, "device {} will not open again: {}. See cairn health", device->disk.path(), why.message());
    // It rewrites the roots of the file table, without which no start can restore the header.
    if (device->is_self_contained()) device->store->scrubber().start_pass();
    co_await set_wiped(&node_, id, true);
  }
  const std::string name = id.to_string().substr(0, 8);
  const bool has_directory = co_await node_.blocking([this] { return exists(node_.directory.store_path()); });
  node_.alarms().raise(wipe_alarm_key(id),
                       {.code = cluster::kWipeAlarm,
                        .what = fmt::format("device {} will not open again: {}", name, why.message()),
                        .danger = fmt::format("all that it holds {} gone when its node stops",
                                              can_restore_header(*device) ? "may be" : "is"),
                        .cure = cure_of_wiped(*device, node_.id(), has_directory),
                        .device = name});
}

}  // namespace cairn::node
