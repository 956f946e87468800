// The backups on a remote, and the files in them. Any node reads them from the remote, with no help from the manager's
// records, so a new cluster sees those of a lost one.
#pragma once

#include <vector>

#include "admin/requests/query.h"
#include "admin/routing/route.h"
#include "backup/backup_manager.h"

namespace cairn::admin {

class RepositoryRoutes final : public RouteGroup {
 public:
  RepositoryRoutes(backup::BackupManager* backups, Loop& loop) : backups_(backups), loop_(loop) {}

  std::vector<Route> routes() override;

 private:
  using Reader = JsonTask (*)(Loop& loop, backup::Repository& repository, const Call& call, const Query& query);

  JsonTask list_backups(const Call& call);
  JsonTask get_backup(const Call& call);
  JsonTask list_files(const Call& call);
  JsonTask read_repository(const Call& call, Result<Query> query, Reader reader);

  backup::BackupManager* backups_;
  Loop& loop_;
};

}  // namespace cairn::admin
