// Bucket replication as S3 shows it: the rules of a source, and the requests that make replicas in a destination.
#pragma once

#include "gateway/s3/call.h"

namespace cairn::s3 {

// PutBucketReplication and DeleteBucketReplication, once they are authorized. It sends no response.
Answer change_replication(Call& call);
// Makes the write that of a replica, if another Cairn asks for it and may do `action`.
S3Result<void> read_replica_header(const Call& call, access::Action action, object::WriteConditions& conditions);
// x-amz-replication-status, and a replica's origin.
void describe_replication(Call& call, const object::ObjectInfo& info);

}  // namespace cairn::s3
