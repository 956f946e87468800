// MinIO's buckets. They have no owners there, so they become the administrator's, and users reach them by their
// policies.
#pragma once

#include <string>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routes/migration_step.h"
#include "admin/routing/route.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class BucketMigrationRoutes final : public RouteGroup {
 public:
  explicit BucketMigrationRoutes(object::ObjectStore& objects) : objects_(objects) {}

  std::vector<Route> routes() override;

 private:
  JsonTask migrate_minio_bucket(const Call& call);

  Task<Result<void>> provide_encryption_key(const Call& call, MigrationStep& step, std::string name);
  Task<Result<void>> replace_settings(const Call& call, MigrationStep& step, object::BucketPtr old,
                                      object::BucketConfig wanted);

  object::ObjectStore& objects_;
};

}  // namespace cairn::admin
