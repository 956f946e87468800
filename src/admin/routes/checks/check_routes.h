// The checks for leaked and lost data, and the confirmation of the clock.
#pragma once

#include <vector>

#include "admin/node_view.h"
#include "admin/requests/json_response.h"
#include "admin/routes/checks/versioned_orphans.h"
#include "admin/routing/route.h"
#include "base/time.h"
#include "file/client/file_client.h"
#include "object/core.h"
#include "object/object_store.h"
#include "reactor/scope.h"

namespace cairn::admin {

class CheckRoutes final : public RouteGroup {
 public:
  CheckRoutes(NodeView& node, object::ObjectStore& objects, file::FileClient* files, const WallClock& wall_clock)
      : node_(node), objects_(objects), files_(files), wall_clock_(wall_clock) {}

  std::vector<Route> routes() override;

 private:
  JsonTask check_orphans(const Call& call);
  JsonTask delete_orphans(const Call& call);
  JsonTask check_lost(const Call& call);
  JsonTask check_repairs(const Call& call);
  JsonTask accept_repairs(const Call& call);
  JsonTask accept_bucket_loss(const Call& call);
  JsonTask accept_clock(const Call& call);

  object::Base object_base(Scope& scope);
  JsonTask handle_orphans(VersionedOrphans::Action action, CancelToken cancel);

  NodeView& node_;
  object::ObjectStore& objects_;
  file::FileClient* files_;
  const WallClock& wall_clock_;
};

}  // namespace cairn::admin
