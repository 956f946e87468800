#include "node/devices/hardware/first_disks.h"

#include <fmt/format.h>

#include <map>
#include <string>

#include "base/log.h"
#include "node/devices/hardware/sysfs_disk.h"

namespace cairn::node {

std::optional<cluster::Protection> protection_of(const NodeSettings& settings) {
  if (settings.device_protection == "none") return std::nullopt;
  if (settings.device_protection == "auto") return cluster::Protection();
  return cluster::Protection{.failures = static_cast<uint32_t>(std::stoul(settings.device_protection))};
}

Result<void> check_first_disks(const NodeSettings& settings, bool joins) {
  const std::optional<cluster::Protection> protection = joins ? std::nullopt : protection_of(settings);
  if (protection && settings.device_paths.size() < protection->replicas()) {
    return Error(Errc::invalid_argument, fmt::format("device.protection={} needs at least {} disks; list more, or keep "
                                                     "one copy with --set device.protection=none",
                                                     settings.device_protection, protection->replicas()));
  }
  std::map<std::string, std::string> paths;  // by disk
  for (const std::string& path : settings.device_paths) {
    const std::optional<SysfsDisk> disk = SysfsDisk::at(path);
    if (!disk) continue;
    TRY(disk->check_usable(path));
    if (const auto warning = disk->write_unit_warning()) LOG(warn, "device {}: {}", path, *warning);
    const auto [other, is_new] = paths.emplace(disk->name, path);
    if (is_new || !protection) continue;
    return Error(Errc::invalid_argument,
                 fmt::format("{} and {} are both on the disk {}, and would fail together; list each disk once",
                             other->second, path, disk->name));
  }
  return {};
}

}  // namespace cairn::node
