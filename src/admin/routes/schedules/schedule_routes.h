// Schedules of snapshots and backups. Only administrators change one, because less retention gives up data.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "admin/routing/route.h"
#include "backup/backup_manager.h"

namespace cairn::admin {

class ScheduleRoutes final : public RouteGroup {
 public:
  explicit ScheduleRoutes(backup::BackupManager* backups) : backups_(backups) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_schedules(const Call& call);
  JsonTask get_schedule(const Call& call);
  JsonTask create_schedule(const Call& call);
  JsonTask update_schedule(const Call& call);
  JsonTask delete_schedule(const Call& call);
  JsonTask run_schedule(const Call& call);

  Task<Result<backup::ScheduleStatus>> find(const Call& call, std::string name);
  Task<Result<void>> apply_update(const Call& call, const nlohmann::json& body);

  backup::BackupManager* backups_;
  std::set<std::string> updating_;  // schedules between the read and the write of an update
};

}  // namespace cairn::admin
