// MinIO's groups, whose policies become named policies. For a group that is skipped, the caller sends the policies with
// each member instead, so that nobody loses a Deny.
#pragma once

namespace cairn::admin {

// Begins the outside id of what a migration has created. A repeat changes nothing else.
inline constexpr const char* kMinioSource = "minio:";

}  // namespace cairn::admin
