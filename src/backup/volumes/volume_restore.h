// Writes a backup to a job's staged volume. Its progress is stored with that volume, not in Restore::checkpoint.
#pragma once

#include "backup/driver.h"
#include "backup/volumes/volume_access.h"

namespace cairn::backup {

// See Driver::restore().
Task<Result<void>> restore_volume(VolumeAccess access, Restore restore, Work work);

}  // namespace cairn::backup
