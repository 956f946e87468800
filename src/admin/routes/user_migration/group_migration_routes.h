// MinIO's groups, whose policies become named policies. For a group that is skipped, the caller sends the policies with
// each member instead, so that nobody loses a Deny.
#pragma once

#include <vector>

#include "admin/routing/route.h"
#include "base/time.h"
#include "object/directory.h"

namespace cairn::admin {

// Begins the outside id of what a migration has created. A repeat changes nothing else.
inline constexpr const char* kMinioSource = "minio:";

class GroupMigrationRoutes final : public RouteGroup {
 public:
  GroupMigrationRoutes(object::ObjectStore& objects, const WallClock& wall_clock)
      : objects_(objects), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask migrate_minio_group(const Call& call);

  object::ObjectStore& objects_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
