// The cluster: forming it, its nodes, its health.
#pragma once

#include <nlohmann/json.hpp>
#include <vector>

#include "admin/message.h"
#include "admin/node_view.h"
#include "admin/routing/route.h"
#include "reactor/task.h"

namespace cairn::admin {

class ClusterRoutes final : public RouteGroup {
 public:
  explicit ClusterRoutes(NodeView& node) : node_(node) {}

  std::vector<Route> routes() override;

 private:
  Task<Response> health(const Call& call);
  Task<Response> list_nodes(const Call& call);
  Task<Response> init_cluster(const Call& call);
  Task<Response> issue_token(const Call& call);
  Task<Response> restore_cluster(const Call& call);
  Task<Response> upgrade_cluster(const Call& call);
  Task<Response> limit_rebuild(const Call& call);
  Task<Response> drain_node(const Call& call);
  Task<Response> maintain_node(const Call& call);
  Task<Response> remove_node(const Call& call);

  NodeView& node_;
};

nlohmann::json health_json(const cluster::Health& health);

}  // namespace cairn::admin
