#include "node/devices/health/missing_device_search.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/assert.h"
#include "base/log.h"

namespace cairn::node {
namespace {

constexpr Duration kLongestPause = seconds(60);

}  // namespace

std::vector<MissingDevice> MissingDeviceSearch::due() {
  std::erase_if(backoffs_, [this](const auto& entry) { return devices_.find_missing(entry.first) == nullptr; });
  std::vector<MissingDevice> devices;
  for (const MissingDevice& gone : devices_.missing()) {
    if (node_.home().now() >= backoffs_[gone.id].next_attempt && node_.hung_disks.check(gone.path))
      devices.push_back(gone);
  }
  return devices;
}

Task<bool> MissingDeviceSearch::responds(std::string path, CancelToken cancel) {
  const Result<bool> is_present = co_await node_.hung_disks.probe_async(&node_.home(), std::move(path), cancel);
  if (is_present.code() == Errc::device_fenced) LOG(warn, "device {}", is_present.error().message());
  co_return is_present.value_or(false);
}

Task<void> MissingDeviceSearch::try_open(Id128 device) {
  ASSERT(devices_.is_locked());
  const MissingDevice* gone = devices_.find_missing(device);
  if (gone == nullptr || node_.home().now() < backoffs_[device].next_attempt) co_return;
  auto found = co_await find_again(devices_.setup(), node_.helpers, *gone);
  if (found.code() == Errc::corrupt && gone->why.code() == Errc::already_exists) {
    // Another program's data has been erased. This records the new reason, which allows a rebuild.
    (void)co_await devices_.bring_online(device);
    co_return;
  }
  const Result<void> back = found ? co_await devices_.take_back(*std::move(found)) : found.error();
  if (back) {
    backoffs_.erase(device);
    co_return;
  }
  Backoff& backoff = backoffs_[device];
  if (back.code() != Errc::not_found) backoff.pause = std::min(backoff.pause * 2, kLongestPause);
  backoff.next_attempt = node_.home().now() + backoff.pause;
}

Task<Result<std::optional<admin::DeviceAdded>>> MissingDeviceSearch::take_back_from(std::string path) {
  ASSERT(devices_.is_locked());
  std::vector<control::DeviceEntry> wanted;
  wanted.reserve(devices_.missing().size());
  for (const MissingDevice& gone : devices_.missing())
    wanted.push_back({.id = gone.id, .node = node_.id(), .shards = gone.shards});
  const DeviceSetup setup = devices_.setup();
  if (!wanted.empty()) {
    auto disk = co_await node_.blocking([&] { return engine::DiskFile::open(path); });
    if (disk) {
      co_await restore_lost_header(setup, *disk, std::move(wanted));
      // Closing a block device may block.
      co_await node_.blocking([&] { *disk = engine::DiskFile(); });
    }
  }
  for (MissingDevice there : devices_.missing()) {
    there.path = path;
    auto found = co_await find_again(devices_.setup(), node_.helpers, there);
    if (found.code() == Errc::invalid_argument) co_return found.error();  // it is truncated or outdated
    if (!found) continue;
    CO_TRY(co_await devices_.take_back(*std::move(found)));
    co_return admin::DeviceAdded{
        .id = there.id, .shards = there.shards, .warning = "the device was missing, and is back with all its data"};
  }
  co_return std::optional<admin::DeviceAdded>();
}

}  // namespace cairn::node
