// Pools, and the labels of nodes and devices that their rules refer to.
#pragma once

#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "file/client/file_client.h"
#include "object/object_store.h"
#include "reactor/task.h"

namespace cairn::admin {

class PoolRoutes final : public RouteGroup {
 public:
  PoolRoutes(NodeView& node, object::ObjectStore& objects, file::FileClient* files, const WallClock& wall_clock)
      : node_(node), objects_(objects), files_(files), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask list_pools(const Call& call);
  JsonTask show_pool(const Call& call);
  JsonTask create_pool(const Call& call);
  JsonTask update_pool(const Call& call);
  JsonTask remove_pool(const Call& call);
  JsonTask update_node(const Call& call);
  JsonTask update_device(const Call& call);

  JsonTask describe_pool(std::string name);
  Task<Result<std::vector<std::string>>> users_of_pool(const Call& call, std::string pool);
  Task<Result<void>> check_still_unused(const Call& call, control::PoolId pool);
  Task<Result<void>> check_has_no_objects(const Call& call, control::PoolId pool);

  NodeView& node_;
  object::ObjectStore& objects_;
  file::FileClient* files_;
  const WallClock& wall_clock_;
};

// Without their devices.
nlohmann::json pools_json(const cluster::Health& health);

}  // namespace cairn::admin
