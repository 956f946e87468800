// Follows a bucket's replicas from one URL to another. Until all have arrived, a pull from the new one is incomplete.
#pragma once

#include <string>

#include "restore/records.h"
#include "restore/services.h"

namespace cairn::restore {

// Fills Section::replica, from the archive's buckets and remotes and from that section of the previous backup.
Task<Result<void>> save_replicas(const Services& services, Records previous, Archive& archive);

// Updates SavedReplica::scanning, failed_key and has_versions, as far as the bucket is available.
Task<void> read_replica_state(const Services& services, std::string name, SavedBucket bucket, SavedReplica& replica);

// Whether the bucket's remote has all versions that predate the rules. False if that is unknown. Updates
// SavedReplica::scanned_unix_ns.
Task<bool> is_move_complete(const Services& services, std::string name, SavedBucket bucket, SavedReplica& replica);

// Whether a version has failed, or the audit has found a loss. False if that is unknown.
Task<bool> is_replica_damaged(const Services& services, std::string name, SavedBucket bucket);

}  // namespace cairn::restore
