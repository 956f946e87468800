// Starting, watching and ending the jobs that back up, restore, verify and prune.
#pragma once

#include <vector>

#include "admin/routing/route.h"
#include "backup/backup_manager.h"

namespace cairn::admin {

class BackupJobRoutes final : public RouteGroup {
 public:
  explicit BackupJobRoutes(backup::BackupManager* backups) : backups_(backups) {}

  std::vector<Route> routes() override;

 private:
  using JobMethod = Task<Result<backup::Job>> (backup::BackupManager::*)(Id128, client::CallContext);

  JsonTask create_backup(const Call& call);
  JsonTask restore_backup(const Call& call);
  JsonTask verify_backup(const Call& call);
  JsonTask remove_backup(const Call& call);
  JsonTask prune_remote(const Call& call);
  JsonTask restore_cluster(const Call& call);
  JsonTask list_jobs(const Call& call);
  JsonTask get_job(const Call& call) { return call_on_job(call, &backup::BackupManager::job); }
  JsonTask cancel_job(const Call& call) { return call_on_job(call, &backup::BackupManager::cancel); }
  JsonTask promote_job(const Call& call) { return call_on_job(call, &backup::BackupManager::promote); }

  // Adds the body's "remote" and "as_of_unix_ns" to the request.
  JsonTask submit(const Call& call, const nlohmann::json& body, backup::JobRequest request);
  JsonTask call_on_job(const Call& call, JobMethod method);

  backup::BackupManager* backups_;
};

}  // namespace cairn::admin
