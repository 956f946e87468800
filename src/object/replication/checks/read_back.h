// Reading a replica back, to compare it with the version that it copies.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "object/replication/remote_versions.h"

namespace cairn::object {

enum class CopyComparison : uint8_t { same, different, local_data_lost };

// The copy has the version's size. Errors: those of read_remote_range().
Task<Result<CopyComparison>> compare_with_copy(ReplicationContext* context, const ReplicationLink* link,
                                               ObjectName name, const remote::ListEntry* copy);

// Only the last copy counts, because the others expire as noncurrent versions. `copies` point into one listing.
// If the result is false, a new copy repairs that.
// Errors: corrupt, if a new copy would not, or the version's own data is lost.
Task<Result<bool>> is_last_copy_intact(ReplicationContext* context, const ReplicationLink* link, const ObjectInfo* info,
                                       std::vector<const RemoteVersion*> copies);

// Makes the sender check the listed versions again, even those that it is sending.
enum class FailedVersions : uint8_t { include, skip };
Task<Result<void>> mark_for_read_back(ReplicationContext* context, BucketPtr bucket, ListQuery query,
                                      FailedVersions failed);

// Makes the bucket that replicates to `remote`, if there is one, read back the copies of these keys.
// It only logs errors, because an unavailable bucket must not hold up the pull of another.
Task<void> request_read_back(ReplicationContext* context, std::string remote, std::vector<std::string> keys);

}  // namespace cairn::object
