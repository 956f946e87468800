// The handlers for a cluster that has lost nodes, devices or its addresses. Internal to admin/.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask show_node_losses(const ObjectCall& call);
JsonTask show_device_losses(const ObjectCall& call);
JsonTask start_salvage(const ObjectCall& call);
JsonTask show_salvage(const ObjectCall& call);
JsonTask recover_cluster(const ObjectCall& call);
JsonTask readdress_cluster(const ObjectCall& call);

}  // namespace cairn::admin
