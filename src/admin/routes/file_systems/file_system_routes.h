// File systems, with their quotas, exports and snapshots.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routes/shares/share_store.h"
#include "admin/routing/route.h"
#include "base/rng.h"
#include "file/catalog.h"
#include "file/client/file_client.h"

namespace cairn::admin {

class FileSystemRoutes final : public RouteGroup {
 public:
  FileSystemRoutes(file::FileClient* files, ShareStore shares, Rng& rng, std::function<std::string()> nfs_address)
      : files_(files), shares_(shares), rng_(rng), nfs_address_(std::move(nfs_address)) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_file_systems(const Call& call);
  JsonTask create_file_system(const Call& call);
  JsonTask update_file_system(const Call& call);
  JsonTask show_file_system(const Call& call);
  JsonTask delete_file_system(const Call& call);
  JsonTask set_file_system_quota(const Call& call);
  JsonTask allow_network(const Call& call);
  JsonTask revoke_network(const Call& call);
  JsonTask create_file_snapshot(const Call& call);
  JsonTask copy_file_snapshot(const Call& call);
  JsonTask delete_file_snapshot(const Call& call);

  file::Catalog catalog();
  JsonTask with_nfs_address(Result<file::FileSystem> found);

  file::FileClient* files_;
  ShareStore shares_;
  Rng& rng_;
  std::function<std::string()> nfs_address_;
};

}  // namespace cairn::admin
