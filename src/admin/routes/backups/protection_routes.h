// What has an off-site copy: the backups of volumes and file systems, and the replicas of buckets.
#pragma once

#include <set>
#include <span>
#include <string>
#include <vector>

#include "admin/requests/page.h"
#include "admin/routing/route.h"
#include "backup/backup_manager.h"
#include "object/replication.h"
#include "remote/registry.h"

namespace cairn::admin {

// `local_remotes`: the names of those that lead to a bucket of this cluster.
nlohmann::json protection_report(std::span<const backup::Protection> sources,
                                 std::span<const object::ReplicationStatus> buckets, int64_t now_unix_ns,
                                 bool summary_only, Page page = {}, const std::set<std::string>& local_remotes = {});

class ProtectionRoutes final : public RouteGroup {
 public:
  ProtectionRoutes(client::Client& client, backup::BackupManager* backups, object::ObjectStore& objects,
                   const WallClock& wall_clock)
      : registry_(client), backups_(backups), objects_(objects), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask get_protection(const Call& call);
  Task<Result<bool>> is_local(const remote::Settings* remote, object::CallContext context);

  remote::Registry registry_;
  backup::BackupManager* backups_;
  object::ObjectStore& objects_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
