// Checks that a remote's prefix holds no data of another bucket, before a bucket replicates to it.
#pragma once

#include "object/replication/context.h"

namespace cairn::object {

// Fails below a folder of Cairn's own data. Errors: condition_failed.
Result<void> require_unreserved_prefix(const ReplicationLink& link);
// A remote keeps a bucket's replicas after its assignment has ended. Its first versions tell whose they are.
// `pulled`: the bucket has pulled this remote. `has_earlier_date`: its last pull had a date. Errors also:
// condition_failed.
Task<Result<void>> require_no_foreign_replicas(ReplicationContext* context, const ReplicationLink* link, bool pulled,
                                               bool has_earlier_date);

}  // namespace cairn::object
