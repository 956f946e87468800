#include "node/devices/changes/device_eraser.h"

#include <fmt/format.h>

#include <filesystem>
#include <map>
#include <optional>
#include <string_view>
#include <utility>

#include "base/log.h"
#include "base/units.h"
#include "node/directory/files.h"
#include "reactor/deadline.h"
#include "reactor/offload_start.h"

namespace cairn::node {
namespace {

constexpr Duration kForegroundEraseTime = seconds(10);
constexpr Duration kEraseReportInterval = seconds(2);
constexpr std::string_view kEraseMarkerPrefix = "erasing-";
constexpr const char* kUnerasedDanger = "whoever gets the disk can read data and the cluster's secrets";

// The paths of the devices, by marker.
std::map<std::string, std::string> read_erase_markers(const std::string& directory) {
  std::map<std::string, std::string> markers;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end; at.increment(error)) {
    if (!at->path().filename().string().starts_with(kEraseMarkerPrefix)) continue;
    markers[at->path().string()] = read_small_file(at->path().string()).value_or("?");
  }
  return markers;
}

}  // namespace

Task<void> DeviceEraser::start() {
  const auto markers = co_await offload(node_.helpers, node_.home(),
                                        [this] { return read_erase_markers(node_.directory.absolute_path()); });
  for (const auto& [marker, path] : markers) scope_.spawn(&DeviceEraser::report_unerased, this, path, marker);
}

Task<void> DeviceEraser::close() {
  for (const auto& job : running_) job->progress.cancelled.store(true);
  co_await scope_.close();
}

Task<admin::DeviceErasure> DeviceEraser::erase(std::unique_ptr<OwnDevice> device) {
  if (scope_.token().cancelled()) co_return admin::DeviceErasure::failed;
  const std::string marker =
      fmt::format("{}/{}{}", node_.directory.absolute_path(), kEraseMarkerPrefix, device->info.device.to_string());
  const auto job = std::make_shared<Job>(node_.home());
  job->path = device->disk.path();
  job->device = std::move(device);
  running_.push_back(job);
  scope_.spawn(&DeviceEraser::run, this, job);
  Deadline foreground(node_.home(), node_.home().now() + kForegroundEraseTime);
  if (co_await job->ended.wait(foreground.token())) {
    co_return job->is_erased ? admin::DeviceErasure::done : admin::DeviceErasure::failed;
  }
  const Result<void> marked =
      co_await offload(node_.helpers, node_.home(), [&] { return write_file_durably(marker, job->path, 0600); });
  // Without the marker, an interruption would look like success.
  if (!marked || scope_.token().cancelled()) co_return admin::DeviceErasure::failed;
  scope_.spawn(&DeviceEraser::report_progress, this, job, marker);
  co_return admin::DeviceErasure::running;
}

Task<void> DeviceEraser::abandon(std::string path) {
  std::shared_ptr<Job> found;
  for (const auto& job : running_) {
    if (engine::same_device(job->path, path)) found = job;
  }
  if (found == nullptr) co_return;
  found->is_abandoned = true;
  found->progress.cancelled.store(true);
  (void)co_await found->ended.wait(scope_.token());
}

Task<void> DeviceEraser::run(std::shared_ptr<Job> job) {
  std::optional<OffloadPool> thread;
  Result<void> zeroed = start_offload_pool(thread, "cairn-erase", 1);
  if (zeroed) {
    zeroed = co_await offload(*thread, node_.home(), [&job] { return zero_device(job->device->disk, job->progress); });
  }
  job->is_erased = zeroed.has_value();
  if (zeroed) {
    LOG(info, "device {} is erased", job->path);
  } else {
    LOG(warn, "device {} is not erased: {}", job->path, zeroed.error().message());
  }
  job->device.reset();
  running_.remove(job);
  job->ended.set();
}

Task<void> DeviceEraser::report_progress(std::shared_ptr<Job> job, std::string marker) {
  while (job->device != nullptr) {
    const uint64_t left = job->device->disk.size_bytes() - job->progress.done_bytes.load();
    alarms().raise(
        marker, {.code = "device_erasing",
                 .what = fmt::format("the removed device {} is being zeroed, {} to go", job->path, format_size(left)),
                 .danger = kUnerasedDanger,
                 .cure = "leave it attached, and the node running, until this report is gone",
                 .unhealthy = false});
    Deadline next(node_.home(), node_.home().now() + kEraseReportInterval);
    (void)co_await job->ended.wait(next.token());
  }
  alarms().clear(marker);
  if (job->is_erased || job->is_abandoned) {
    co_await offload(node_.helpers, node_.home(), [&marker] { remove_file(marker); });
  } else {
    co_await report_unerased(job->path, marker);
  }
}

Task<void> DeviceEraser::report_unerased(std::string path, std::string marker) {
  alarms().raise(marker, {.code = "device_not_erased",
                          .what = fmt::format("the removed device that was at {} is not completely zeroed", path),
                          .danger = kUnerasedDanger,
                          .cure = fmt::format("delete {} on that node to end this report. First find the disk, and {}",
                                              marker, kUnerasedDeviceCure),
                          .unhealthy = false});
  while (co_await node_.home().sleep(kEraseReportInterval, scope_.token())) {
    if (!co_await offload(node_.helpers, node_.home(), [&marker] { return exists(marker); })) break;
  }
  alarms().clear(marker);
}

}  // namespace cairn::node
