// Backups of volumes. The tree has one entry for each block that is not all zeroes, with its big-endian index as key.
#pragma once

#include <memory>
#include <string>

#include "backup/driver.h"
#include "backup/environment.h"
#include "backup/output.h"
#include "client/client.h"

namespace cairn::block {
class VolumeHost;
class VolumeManager;
}  // namespace cairn::block

namespace cairn::backup {

// All belong to the manager's reactor, and outlive the driver.
struct VolumeServices {
  block::VolumeManager& manager;
  block::VolumeHost& host;
  client::Client& client;
  mem::Pool& pool;
};

std::unique_ptr<Driver> make_volume_driver(const Environment& environment, const VolumeServices& services);

// These need no cluster.
Task<Result<void>> extract_image(OpenBackup* backup, Output* output, Progress* progress);
// The affected bytes of the volume, for a message.
std::string describe_volume_keys(const BackupInfo& backup, const KeyRange& keys);

}  // namespace cairn::backup
