#include "node/devices/hardware/shared_disk_watch.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>
#include <utility>

#include "base/alarms.h"
#include "base/assert.h"
#include "cluster/report.h"
#include "node/devices/device_file.h"
#include "node/devices/hardware/sysfs_disk.h"

namespace cairn::node {
namespace {

constexpr Duration kDriveRefreshInterval = seconds(10);

struct DriveDomain {
  std::set<std::string> drives;
  std::set<std::string> devices;
};

// A device has only one failure domain, so a volume that spans drives joins theirs.
void add_drive_domain(std::vector<DriveDomain>& domains, DriveDomain added) {
  std::erase_if(domains, [&](const DriveDomain& other) {
    if (std::ranges::find_first_of(other.drives, added.drives) == other.drives.end()) return false;
    added.drives.insert(other.drives.begin(), other.drives.end());
    added.devices.insert(other.devices.begin(), other.devices.end());
    return true;
  });
  domains.push_back(std::move(added));
}

Alarm shared_disk_alarm(Id128 node, const DriveDomain& domain) {
  const auto& [drives, devices] = domain;
  return {.code = cluster::kSharedDiskAlarm,
          .what = fmt::format("devices {} are on the same {}, {}", fmt::join(devices, ", "),
                              drives.size() == 1 ? "disk" : "disks", fmt::join(drives, ", ")),
          .danger = "they fail together, and may hold several replicas or fragments of the same data",
          .cure = fmt::format("replace all but one with separate disks: cairn device add PATH --node {0}, then cairn "
                              "device drain {1}, then cairn device remove {1}",
                              node.to_string().substr(0, 8), *devices.rbegin()),
          .device = fmt::format("{}", fmt::join(devices, ","))};
}

}  // namespace

Task<void> SharedDiskWatch::update() {
  ASSERT(devices_.is_locked());
  std::map<Id128, dev_t> numbers;
  for (const auto& own : devices_.open()) {
    if (own->disk.is_block_device()) numbers[own->info.device] = device_number_of(own->disk);
  }
  if (numbers == numbers_ && (numbers.empty() || node_.home().now() < next_read_)) co_return;
  next_read_ = node_.home().now() + kDriveRefreshInterval;
  DevicesByDisk disks;
  std::vector<DriveDomain> domains;
  co_await node_.blocking([&] {
    for (const auto& [device, number] : numbers) {
      const auto disk = SysfsDisk::with_number(number);
      if (!disk) continue;
      const std::string id = device.to_string().substr(0, 8);
      disks[disk->name].push_back(id);
      add_drive_domain(domains, {.drives = disk->drives, .devices = {id}});
    }
  });
  Alarms& alarms = node_.alarms();
  std::vector<std::string> stale_keys = std::exchange(alarm_keys_, {});
  for (const DriveDomain& domain : domains) {
    if (domain.devices.size() < 2) continue;
    alarm_keys_.push_back("shared/" + *domain.drives.begin());
    alarms.raise(alarm_keys_.back(), shared_disk_alarm(node_.id(), domain));
    std::erase(stale_keys, alarm_keys_.back());
  }
  for (const std::string& key : stale_keys) alarms.clear(key);
  numbers_ = std::move(numbers);
  disks_ = std::move(disks);
}

std::vector<std::string> SharedDiskWatch::devices_on(const std::string& disk) const {
  const auto found = disks_.find(disk);
  return found == disks_.end() ? std::vector<std::string>() : found->second;
}

}  // namespace cairn::node
