// The handlers for pools, and for the labels of nodes and devices. Internal to admin/.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask list_pools(const ObjectCall& call);
JsonTask create_pool(const ObjectCall& call);
JsonTask show_pool(const ObjectCall& call);
JsonTask update_pool(const ObjectCall& call);
JsonTask remove_pool(const ObjectCall& call);
JsonTask update_node(const ObjectCall& call);
JsonTask update_device(const ObjectCall& call);

// Without their devices.
nlohmann::json pools_json(const cluster::Health& health);

}  // namespace cairn::admin
