// The record at a remote that names the one bucket which replicates to its prefix.
//
// Invariant: a bucket sends only while the record names it. Each sender checks that when it connects, and every few
// seconds after that.
#pragma once

#include "object/replication/context.h"

namespace cairn::object {

// Fails below a folder of Cairn's own data. Errors: condition_failed.
Result<void> require_unreserved_prefix(const ReplicationLink& link);
// Fails with condition_failed if the record names another bucket. Without a record, the prefix must be empty unless
// it `is_assigned` to the bucket already.
Task<Result<void>> require_no_other_owner(const ReplicationLink* link, bool is_assigned);
// Records the link's bucket as the owner. Errors: condition_failed, if there is another, unless it `takes_over`.
Task<Result<void>> claim_prefix(const ReplicationLink* link, bool takes_over);

}  // namespace cairn::object
