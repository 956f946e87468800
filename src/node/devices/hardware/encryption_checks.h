// Whether what a node writes goes through dm-crypt. All of these may block.
#pragma once

#include <string>

#include "base/status.h"
#include "node/config/settings.h"

namespace cairn::node {

inline bool requires_encryption(const NodeSettings& settings) { return settings.device_encryption == "required"; }

// The device need not exist yet. Errors: condition_failed, only with device.encryption=required.
Result<void> check_device_encryption(const NodeSettings& settings, const std::string& path);
// Names the data directory or a swap area that is not encrypted. Empty: there is none.
std::string find_unencrypted_host_storage(const std::string& data_directory);
// Before anything is written to the data directory, which may be a bare mount point. Errors: as above.
Result<void> check_host_encryption(const NodeSettings& settings, const std::string& data_directory);

}  // namespace cairn::node
