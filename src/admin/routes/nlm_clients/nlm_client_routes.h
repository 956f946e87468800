// The NFSv3 clients that use locks in a file system.
#pragma once

#include <string>
#include <vector>

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "file/client/file_client.h"
#include "file/monitored/host_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class NlmClientRoutes final : public RouteGroup {
 public:
  explicit NlmClientRoutes(file::FileClient* files) : files_(files) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_nlm_clients(const Call& call);
  JsonTask release_nlm_client(const Call& call);

  Task<Result<std::vector<file::MonitoredHost>>> find_nlm_clients(const Call& call, std::string address);

  file::FileClient* files_;
};

}  // namespace cairn::admin
