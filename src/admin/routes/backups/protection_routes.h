// What has an off-site copy: the backups of volumes and file systems, and the replicas of buckets.
#pragma once

#include <span>
#include <vector>

#include "admin/requests/page.h"
#include "admin/routing/route.h"
#include "backup/backup_manager.h"
#include "object/replication.h"

namespace cairn::admin {

nlohmann::json protection_report(std::span<const backup::Protection> sources,
                                 std::span<const object::ReplicationStatus> buckets, int64_t now_unix_ns,
                                 bool summary_only, Page page = {});

class ProtectionRoutes final : public RouteGroup {
 public:
  ProtectionRoutes(backup::BackupManager* backups, object::ObjectStore& objects, const WallClock& wall_clock)
      : backups_(backups), objects_(objects), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask get_protection(const Call& call);

  backup::BackupManager* backups_;
  object::ObjectStore& objects_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
