#include "node/devices/changes/device_eraser.h"

#include <fmt/format.h>

#include <cstddef>
#include <filesystem>
#include <iterator>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "base/health_codes.h"
#include "base/log.h"
#include "base/units.h"
#include "node/devices/concurrently.h"
#include "node/directory/files.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "reactor/offload_start.h"

namespace cairn::node {
namespace {

constexpr Duration kForegroundEraseTime = seconds(10);
constexpr Duration kEraseReportInterval = seconds(2);
constexpr std::string_view kEraseMarkerPrefix = "erasing-";
constexpr const char* kUnerasedDanger = "whoever gets the disk can read data and the cluster's secrets";

// The paths of the devices, by id.
std::map<Id128, std::string> read_erase_markers(const std::string& directory) {
  std::map<Id128, std::string> markers;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    const std::string name = at->path().filename().string();
    if (!name.starts_with(kEraseMarkerPrefix)) continue;
    const auto id = Id128::parse(name.substr(kEraseMarkerPrefix.size()));
    if (id) markers[*id] = read_small_file(at->path().string()).value_or("?");
  }
  return markers;
}

}  // namespace

void finish_erasures(const std::string& directory, const OwnDevices& current) {
  auto markers = read_erase_markers(directory);
  for (const auto& device : current) markers.erase(device->info.device);
  if (markers.empty()) return;
  run_on_threads(markers.size(), [&markers](size_t index) {
    const auto marker = std::next(markers.cbegin(), static_cast<std::ptrdiff_t>(index));
    const std::string& path = marker->second;
    LOG(info, "zeroing the rest of the removed device {}", path);
    ZeroProgress progress;
    log_zeroing(path, resume_zeroing(path, marker->first, progress));
  });
}

Task<void> DeviceEraser::start() {
  const auto markers = co_await node_.blocking([this] { return read_erase_markers(node_.directory.absolute_path()); });
  for (const auto& [id, path] : markers) {
    // The stored map may be older than the cluster's.
    if (map_.current().find_device(id) != nullptr) {
      watch(id, path);
    } else {
      scope_.spawn(&DeviceEraser::report_progress, this, begin(id, path, nullptr));
    }
  }
}

Task<void> DeviceEraser::close() {
  for (const auto& job : running_) job->progress.cancelled.store(true);
  co_await scope_.close();
}

std::string DeviceEraser::marker_of(Id128 device) const {
  return fmt::format("{}/{}{}", node_.directory.absolute_path(), kEraseMarkerPrefix, device.to_string());
}

std::shared_ptr<DeviceEraser::Job> DeviceEraser::begin(Id128 id, std::string path, std::unique_ptr<OwnDevice> device) {
  auto job = std::make_shared<Job>(node_.home());
  job->id = id;
  job->path = std::move(path);
  job->device = std::move(device);
  running_.push_back(job);
  scope_.spawn(&DeviceEraser::run, this, job);
  return job;
}

Task<Result<void>> DeviceEraser::mark(Id128 device, std::string path) {
  const auto write_marker = [&] {
    std::error_code ignored;
    return write_file_durably(marker_of(device), std::filesystem::absolute(path, ignored).string(), 0600);
  };
  CO_TRY(co_await node_.blocking(write_marker));
  watched_.erase(device);
  co_return Result<void>();
}

void DeviceEraser::watch(Id128 device, std::string path) {
  if (scope_.token().cancelled() || !watched_.insert(device).second) return;
  scope_.spawn(&DeviceEraser::report_once_removed, this, device, std::move(path));
}

Task<void> DeviceEraser::report_once_removed(Id128 device, std::string path) {
  const auto has_left = [&] {
    const control::DeviceEntry* entry = map_.current().find_device(device);
    return !watched_.contains(device) || entry == nullptr || entry->node != node_.id();
  };
  if (!co_await poll_until(node_.home(), {kEraseReportInterval}, Time::never(), scope_.token(), has_left)) co_return;
  if (!watched_.contains(device)) co_return;
  if (map_.current().find_device(device) != nullptr) co_return co_await forget(device);
  watched_.erase(device);
  co_await report_unerased(path, marker_of(device));
}

Task<admin::DeviceErasure> DeviceEraser::erase(std::unique_ptr<OwnDevice> device) {
  const Id128 id = device->info.device;
  const std::string path = device->disk.path();
  const Result<void> marked = co_await mark(id, path);  // With --lost, the first attempt may have failed.
  if (scope_.token().cancelled()) co_return admin::DeviceErasure::failed;
  const std::shared_ptr<Job> job = begin(id, path, std::move(device));
  Deadline foreground(node_.home(), node_.home().now() + kForegroundEraseTime);
  (void)co_await job->ended.wait(foreground.token());
  if (scope_.token().cancelled() && !job->is_erased) co_return admin::DeviceErasure::failed;
  if (job->is_erased) {
    co_await forget(id);
    co_return admin::DeviceErasure::done;
  }
  // Without the marker, an interruption would look like success.
  if (!marked) co_return admin::DeviceErasure::failed;
  scope_.spawn(&DeviceEraser::report_progress, this, job);
  co_return job->has_ended ? admin::DeviceErasure::failed : admin::DeviceErasure::running;
}

Task<void> DeviceEraser::forget(Id128 device) {
  watched_.erase(device);
  const std::string marker = marker_of(device);
  co_await node_.blocking([&marker] { remove_file(marker); });
  node_.alarms().clear(marker);
}

Task<Id128> DeviceEraser::interrupt(std::string path) {
  std::shared_ptr<Job> found;
  for (const auto& job : running_) {
    if (engine::same_device(job->path, path)) found = job;
  }
  if (found == nullptr) co_return Id128{};
  found->progress.cancelled.store(true);
  (void)co_await found->ended.wait(scope_.token());
  co_return found->id;
}

Task<void> DeviceEraser::run(std::shared_ptr<Job> job) {
  std::optional<OffloadPool> thread;
  Result<void> zeroed = start_offload_pool(thread, "cairn-erase", 1);
  const auto zero = [&job] {
    if (job->device == nullptr) return resume_zeroing(job->path, job->id, job->progress);
    return zero_device(job->device->disk, job->id, job->progress);
  };
  if (zeroed) zeroed = co_await offload(*thread, node_.home(), zero);
  job->is_erased = zeroed.has_value();
  if (zeroed) {
    LOG(info, "device {} is erased", job->path);
  } else {
    LOG(warn, "device {} is not erased: {}", job->path, zeroed.error().message());
  }
  job->device.reset();
  running_.remove(job);
  job->has_ended = true;
  job->ended.set();
}

Task<void> DeviceEraser::report_progress(std::shared_ptr<Job> job) {
  const std::string marker = marker_of(job->id);
  while (!job->has_ended) {
    const uint64_t left = job->progress.left_bytes.load();
    node_.alarms().raise(
        marker, {.code = health_code::kDeviceErasing,
                 .what = fmt::format("the removed device {} is being zeroed, {} to go", job->path, format_size(left)),
                 .danger = kUnerasedDanger,
                 .cure = "leave it attached, and the node running, until this report is gone"});
    Deadline next(node_.home(), node_.home().now() + kEraseReportInterval);
    (void)co_await job->ended.wait(next.token());
  }
  node_.alarms().clear(marker);
  if (job->is_erased) {
    co_await forget(job->id);
  } else {
    co_await report_unerased(job->path, marker);
  }
}

Task<void> DeviceEraser::report_unerased(std::string path, std::string marker) {
  node_.alarms().raise(
      marker,
      {.code = health_code::kDeviceNotErased,
       .what = fmt::format("the removed device that was at {} is not completely zeroed", path),
       .danger = kUnerasedDanger,
       .cure = fmt::format("delete {} on that node to end this report. First, unless the disk is in use again, {}",
                           marker, kUnerasedDeviceCure)});
  while (co_await node_.home().sleep(kEraseReportInterval, scope_.token())) {
    if (!co_await node_.blocking([&marker] { return exists(marker); })) break;
  }
  node_.alarms().clear(marker);
}

}  // namespace cairn::node
