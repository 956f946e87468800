// Mounting and unmounting.
#pragma once

#include <string>

#include "base/status.h"
#include "csi/common/capability.h"
#include "reactor/address.h"

namespace cairn::csi {

Result<void> mount_disk(const std::string& device, const std::string& type, const std::string& path,
                        const Capability& capability);
Result<void> mount_nfs(const Address& server, const std::string& file_system, const std::string& path,
                       const Capability& capability);
// Creates `path` if it is missing, as a file for a device and otherwise as a directory.
Result<void> bind_mount(const std::string& source, const std::string& path, bool is_device, bool read_only);
Result<void> unmount(const std::string& path);
// Only an empty file or directory is removed. A missing one is no error.
Result<void> remove_mount_point(const std::string& path);

}  // namespace cairn::csi
