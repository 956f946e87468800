// Writes a volume's snapshot to a tree. It reads through a staged clone, because the layer cleaner pauses only the
// readers that are in the catalog.
#pragma once

#include "backup/driver.h"
#include "backup/volumes/volume_access.h"

namespace cairn::backup {

// See Driver::capture().
Task<Result<Captured>> capture_volume(VolumeAccess access, Source source, Snapshot snapshot, Upload upload, Work work);

}  // namespace cairn::backup
