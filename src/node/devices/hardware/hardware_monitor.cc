#include "node/devices/hardware/hardware_monitor.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include <cerrno>
#include <utility>
#include <vector>

#include "base/alarms.h"
#include "base/fd.h"
#include "base/log.h"
#include "cluster/etcd/child_process.h"
#include "node/devices/device_file.h"
#include "node/devices/hardware/smart_report.h"
#include "node/devices/hardware/smart_warning_file.h"
#include "node/directory/files.h"
#include "reactor/backoff.h"
#include "reactor/offload_start.h"
#include "system/spawn.h"

namespace cairn::node {
namespace {

constexpr Duration kNewDeviceInterval = seconds(1);
constexpr Duration kSmartFileInterval = seconds(10);
constexpr Duration kSmartFileLifetime = seconds(3600);
// A report from further in the future predates a step of the clock, so its age is unknown.
constexpr Duration kSmartFileClockSkew = seconds(60);
constexpr Duration kSmartctlInterval = seconds(600);
constexpr Duration kSmartctlTimeout = seconds(60);
constexpr Duration kSmartctlPause = milliseconds(50);

std::string smart_alarm_key(Id128 device) { return "smart/" + device.to_string(); }

std::string smart_warning_path(const DataDirectory& directory, Id128 device) {
  return fmt::format("{}/smart-{}.json", directory.path(), device.to_string());
}

// Blocks.
Result<std::string> read_smart_file(const std::string& folder, const SysfsDisk& disk, int64_t now_unix_ns) {
  const std::string path = fmt::format("{}/{}-{}.json", folder, disk.name, disk.sequence);
  struct stat status{};
  if (::stat(path.c_str(), &status) != 0 || nanoseconds(now_unix_ns) > seconds(status.st_mtime) + kSmartFileLifetime ||
      seconds(status.st_mtime) > nanoseconds(now_unix_ns) + kSmartFileClockSkew)
    return Error(Errc::not_found, fmt::format("{} is missing or out of date; see systemctl status cairn-smart", path));
  return read_small_file(path);
}

}  // namespace

std::optional<admin::DeviceHardware> HardwareMonitor::find(Id128 device) const {
  const auto found = watched_.find(device);
  return found == watched_.end() ? std::nullopt : found->second.hardware;
}

Task<void> HardwareMonitor::run() {
  do {
    co_await forget_removed_devices();
    std::map<Id128, std::string> due;
    for (const auto& own : devices_.open()) {
      // A device that is still being opened has no metrics to take its report.
      if (!own->disk.is_block_device() || !devices_.metrics().is_open(own->info.device)) continue;
      Watched& watched = watched_[own->info.device];
      watched.is_hard_disk = own->disk.is_rotational();
      watched.number = device_number_of(own->disk);
      if (watched.due <= node_.home().now()) due[own->info.device] = own->disk.path();
    }
    for (const auto& [device, path] : due) {
      if (!map_.stopping().cancelled()) co_await inspect(device, path);
    }
  } while (co_await node_.home().sleep(kNewDeviceInterval, map_.stopping()));
}

Task<void> HardwareMonitor::forget_removed_devices() {
  std::vector<Id128> removed;
  for (auto& [device, watched] : watched_) {
    if (devices_.find(device)) continue;
    // A missing device has a problem of its own in health, with another cure.
    node_.alarms().clear(smart_alarm_key(device));
    watched.due = {};
    if (devices_.find_missing(device) == nullptr) removed.push_back(device);
  }
  for (const Id128& device : removed) {
    watched_.erase(device);
    co_await node_.blocking([&] { remove_file(smart_warning_path(node_.directory, device)); });
  }
}

Task<void> HardwareMonitor::inspect(Id128 device, std::string path) {
  Reactor& reactor = node_.home();
  if (const Result<void> started = start_offload_pool(thread_, "cairn-smart", 1); !started) {
    LOG(warn, "device {} has no SMART data: {}", path, started.error().message());
    watched_[device].due = reactor.now() + kSmartctlInterval;
    co_return;
  }
  const std::string& folder = node_.settings.device_smart_reports;
  const bool has_files = co_await offload(*thread_, reactor, [&] { return exists(folder); });
  watched_[device].due = reactor.now() + (has_files ? kSmartFileInterval : kSmartctlInterval);
  const dev_t number = watched_[device].number;
  const std::optional<SysfsDisk> disk =
      co_await offload(*thread_, reactor, [&] { return SysfsDisk::with_number(number); });
  if (!disk) co_return;
  admin::DeviceHardware hardware =
      find(device).value_or(admin::DeviceHardware{.model = disk->model,
                                                  .serial = disk->serial,
                                                  .media = disk->media(watched_[device].is_hard_disk),
                                                  .write_unit_bytes = disk->write_unit_bytes});
  // Virtual disks and arrays have no model, and no SMART data.
  if (!disk->model.empty()) {
    Result<std::string> output = std::string();
    if (has_files) {
      output = co_await offload(*thread_, reactor,
                                [&] { return read_smart_file(folder, *disk, node_.wall_clock.system_unix_ns()); });
    } else {
      output = co_await run_smartctl(*disk);
    }
    const bool is_first_report = !find(device);
    const std::string file = smart_warning_path(node_.directory, device);
    const Result<void> saved = co_await offload(*thread_, reactor, [&] {
      if (is_first_report) load_smart_warning(file, *disk, hardware);
      if (output) {
        apply_smart_report(*output, hardware);
      } else {
        apply_smart_failure(output.error().message(), hardware);
      }
      return save_smart_warning(file, *disk, hardware);
    });
    if (!saved) LOG(warn, "device {}: can't store its SMART warning: {}", path, saved.error().message());
  }
  update_alarm(device, path, hardware);
  devices_.metrics().set_smart(device, hardware.smart);
  watched_[device].hardware = std::move(hardware);
}

Task<Result<std::string>> HardwareMonitor::run_smartctl(SysfsDisk disk) {
  const std::string& name = node_.settings.device_smartctl;
  if (name.empty()) co_return Error(Errc::unsupported, "device.smartctl is empty");
  Reactor& reactor = node_.home();
  const Fd output(::memfd_create("smartctl", MFD_CLOEXEC));
  if (!output) co_return error_from_errno(errno, "memfd_create");
  const std::string output_path = fmt::format("/proc/self/fd/{}", output.get());
  cluster::ChildProcess process;
  const auto start = [&]() -> Result<void> {
    const std::optional<std::string> program = system::find_program(name);
    if (!program) return Error(Errc::not_found, fmt::format("{} is missing: install the package smartmontools", name));
    std::vector<std::string> command = smartctl_arguments(disk);
    command.insert(command.begin(), *program);
    return process.start(std::move(command), output_path);
  };
  CO_TRY(co_await offload(*thread_, reactor, start));
  // The thread does not wait for the process, because a stop of the node could not interrupt it.
  if (!co_await poll_until(reactor, {kSmartctlPause}, reactor.now() + kSmartctlTimeout, map_.stopping(),
                           [&] { return !process.running(); })) {
    co_await offload(*thread_, reactor, [&] { process.stop(); });
    co_return Error(Errc::timed_out, "smartctl has timed out");
  }
  co_return co_await offload(*thread_, reactor, [&] { return read_small_file(output_path); });
}

void HardwareMonitor::update_alarm(Id128 device, const std::string& path, const admin::DeviceHardware& hardware) {
  using State = admin::SmartStatus::State;
  Alarms& alarms = node_.alarms();
  const State state = hardware.smart.state;
  if (state <= State::ok) return alarms.clear(smart_alarm_key(device));
  const std::string id = device.to_string().substr(0, 8);
  Alarm alarm{.code = health_code::kDeviceHot,
              .what = fmt::format("device {} ({}, {}, serial number {}): {}", id, path, hardware.model, hardware.serial,
                                  fmt::join(hardware.smart.findings, "; ")),
              .danger = "it may slow down, and ages faster",
              .cure = "check the fans and the airflow of that machine"};
  if (state != State::hot) {
    alarm.code = state == State::failing ? health_code::kDeviceFailing : health_code::kDeviceWearing;
    alarm.danger =
        state == State::failing ? "it may fail at any moment" : "it is more likely to fail than a sound disk";
    alarm.cure = fmt::format(
        "replace it: cairn device add PATH --node {0}, then cairn device drain {1}, then cairn device remove {1}",
        node_.id().to_string().substr(0, 8), id);
  }
  if (const auto before = find(device); !before || before->smart.state != state) LOG(warn, "{}", alarm.what);
  alarms.raise(smart_alarm_key(device), std::move(alarm));
}

}  // namespace cairn::node
