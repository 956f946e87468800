// Copies one version of an object from a remote into the bucket, and checks its bytes against its ETag.
#pragma once

#include <cstdint>
#include <string>

#include "object/replication/context.h"
#include "object/replication/remote_versions.h"

namespace cairn::object {

// `earlier`: the data or the attributes are from a noncurrent version, which the remote may expire.
enum class DownloadedCopy : uint8_t { last, earlier };

// The pointers outlive the call.
Task<Result<DownloadedCopy>> download_replica(ReplicationContext* context, const ReplicationLink* link, std::string key,
                                              const PlannedImport* planned);

}  // namespace cairn::object
