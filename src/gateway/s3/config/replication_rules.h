// The document of PutBucketReplication and GetBucketReplication. Errors as in documents.h.
#pragma once

#include <string>
#include <string_view>

#include "gateway/s3/error.h"
#include "object/replication.h"

namespace cairn::s3 {

S3Result<object::Replication::Rules> parse_replication(std::string_view body);
std::string render_replication(const object::ReplicationConfig& config);

}  // namespace cairn::s3
