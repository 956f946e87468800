// Writes one copy of a version or delete marker to a remote.
#pragma once

#include <optional>
#include <string>

#include "object/replication/context.h"
#include "object/replication/version_origin.h"

namespace cairn::object {

// The mark for which a version is sent. If it is gone before the last request, the upload fails with busy.
struct MarkLocation {
  engine::GroupId group{};
  std::string key{};
};

// `info` has its parts. The pointers outlive the call.
Task<Result<remote::WriteResult>> upload_replica(ReplicationContext* context, const ReplicationLink* link,
                                                 const ReplicationRule* rule, const ObjectInfo* info,
                                                 VersionOrigin origin, MarkLocation mark);

// None: the version has no retention that is worth sending.
std::optional<remote::Retention> retention_of_replica(const Attributes& attributes, int64_t now_unix_ns);

}  // namespace cairn::object
