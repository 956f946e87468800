// The device that a node keeps its chunks on: found, or made when it is a file that doesn't exist yet.
#pragma once

#include <sys/types.h>
#include <cstdint>
#include <string>

#include "base/status.h"
#include "engine/disk_file.h"
#include "node/config/settings.h"

namespace cairn::node {

// DiskFile::open() with the setting device.rotational.
Result<engine::DiskFile> open_disk(const std::string& path, const NodeSettings& settings);
// Opens the device, or makes a file of device.size whose space is all allocated, so that no write can fail later
// because somebody else filled the file system. A crash leaves no half-made device. Errors, besides DiskFile's:
// not_found (the folder, or a path in /dev that isn't there), no_space.
Result<engine::DiskFile> find_or_create_device(const std::string& path, const NodeSettings& settings);
// A device has all data and the node's secrets, and a file that was made beforehand has the umask's mode.
Result<void> close_device_to_others(const engine::DiskFile& disk);
// Refuses a range such as "/dev/sd{b...g}", for which a single file would be created.
Result<void> check_device_path(const std::string& path);

// Whether `path` is a name for the open disk. Another one may have taken the place of a deleted or unplugged one.
bool is_path_of(const engine::DiskFile& disk, const std::string& path);

// Zero for a file. Unlike the path, it names the same disk for as long as that is open.
dev_t device_number_of(const engine::DiskFile& disk);

}  // namespace cairn::node
