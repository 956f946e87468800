// The record at a remote that names the one bucket which replicates to its prefix.
#pragma once

#include "object/replication/context.h"

namespace cairn::object {

// Fails below a folder of Cairn's own data. Errors: condition_failed.
Result<void> require_unreserved_prefix(const ReplicationLink& link);
// Fails with condition_failed if the record names another bucket. Without a record, the prefix must be empty unless
// it `is_assigned` to the bucket already.
Task<Result<void>> require_no_other_owner(const ReplicationLink* link, bool is_assigned);
// For a bucket that replicates already. It fails only if the record can be read, and names another bucket.
Task<Result<void>> require_not_taken_over(const ReplicationLink* link);
// Records the link's bucket as the owner. Without `takes_over`, an existing record stays.
Task<Result<void>> claim_prefix(const ReplicationLink* link, bool takes_over);

}  // namespace cairn::object
