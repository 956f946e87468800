// The output of `smartctl --json` for an ATA, SCSI or NVMe disk, and what it means.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "admin/device_hardware.h"
#include "node/devices/hardware/sysfs_disk.h"

namespace cairn::node {

// They leave a disk in standby alone. packaging/collect-smart uses the same ones.
std::vector<std::string> smartctl_arguments(const SysfsDisk& disk);

// Updates `hardware` from any text. A report without data never withdraws a warning, since a dying disk may stop
// responding.
void apply_smart_report(std::string_view output, admin::DeviceHardware& hardware);
// The same, if there is no report.
void apply_smart_failure(std::string_view why, admin::DeviceHardware& hardware);

}  // namespace cairn::node
