// The salvage of files that lack chunks after a loss.
#pragma once

#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "base/rng.h"
#include "file/client/file_client.h"

namespace cairn::admin {

class FileSalvageRoutes final : public RouteGroup {
 public:
  FileSalvageRoutes(file::FileClient* files, Rng& rng) : files_(files), rng_(rng) {}

  std::vector<Route> routes() override;

 private:
  JsonTask salvage_files(const Call& call);

  file::FileClient* files_;
  Rng& rng_;
};

}  // namespace cairn::admin
