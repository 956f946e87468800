#include "node/devices/health/wipe_detector.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/assert.h"
#include "base/log.h"
#include "cluster/survey.h"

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
  struct stat file{};
  if (disk.is_block_device() || ::fstat(disk.fd(), &file) != 0) return {};
  if (std::cmp_less(file.st_size, disk.size_bytes())) return Error(Errc::io_error, "its file has been truncated");
  if (file.st_nlink == 0) return Error(Errc::not_found, "its file has been deleted");
  return {};
}

std::string wipe_alarm_key(Id128 device) { return "wiped/" + device.to_string(); }

}  // namespace

Task<Result<void>> WipeDetector::check_not_wiped(const OwnDevice* device) {
  const Id128 id = device->info.device;
  CO_TRY(check_device_file(device->disk));
  if (lacks_redundancy(map_.current())) {
    // No bad page is repaired, so health goes on reporting them. But intact data must not move to such a device.
    if (!is_drain_target(map_.current(), id) && !is_move_target(map_.rebalancer(), id)) co_return Result<void>{};
  } else {
    uint64_t pages = device->is_self_contained() ? device->store->scrubber().status().damage.size() : 0;
    co_await node_.parts.visit([&](Part& part) { pages += count_bad_pages(part.storage(), id); });
    if (std::exchange(bad_pages_seen_[id], pages) == pages) co_return Result<void>{};
  }
  if ((co_await devices_.condition_of(id)).trouble) co_return Result<void>{};
  const auto header = co_await recognise_device(devices_.setup(), device->disk);
  // A zeroed device looks foreign once the node has written near its start.
  const bool is_gone = header ? !*header || (*header)->device != id
                              : header.code() == Errc::corrupt || header.code() == Errc::already_exists;
  co_return is_gone ? Error(Errc::io_error, "it has been overwritten") : Result<void>{};
}

Task<void> WipeDetector::poll() {
  ASSERT(devices_.is_locked());
  std::erase_if(reported_, [this](Id128 id) {
    if (devices_.find(id)) return false;
    node_.parts.first().storage().alarms().clear(wipe_alarm_key(id));
    return true;
  });
  for (size_t i = devices_.open().size(); i-- > 0;) {
    OwnDevice* own = devices_.open()[i].get();
    const Id128 id = own->info.device;
    if (map_.current().find_device(id) == nullptr) continue;
    const Result<void> whole = co_await check_not_wiped(own);
    if (whole) continue;
    if (whole.code() == Errc::not_found || is_move_target(map_.rebalancer(), id) || !map_.is_protected(id) ||
        holds_only_copy(map_.current(), id)) {
      report(*own, whole.error());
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

void WipeDetector::report(const OwnDevice& device, const Error& why) {
  if (!reported_.insert(device.info.device).second) return;
  LOG(error, "device {} will not open again: {}. See cairn health", device.disk.path(), why.message());
  const std::string id = device.info.device.to_string().substr(0, 8);
  node_.parts.first().storage().alarms().raise(
      wipe_alarm_key(device.info.device),
      {.code = cluster::kWipeAlarm,
       .what = cluster::wipe_alarm_prefix(device.info.device) + why.message(),
       .danger = "all that it holds is gone when its node stops",
       .cure = fmt::format("keep that node running: cairn device add PATH --node {0}, then cairn device drain {1}, "
                           "then cairn device remove {1}",
                           node_.id().to_string().substr(0, 8), id)});
}

}  // namespace cairn::node
