// Reads the cluster's configuration.
#pragma once

#include "admin/configuration/archive.h"
#include "admin/configuration/services.h"

namespace cairn::admin::configuration {

// `previous` is read only for the settings of unavailable buckets and file systems.
Task<Result<Archive>> capture_archive(Services services, backup::TreeReader& previous);

}  // namespace cairn::admin::configuration
