// The handlers for a cluster that has lost its quorum or its addresses. Internal to admin/.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask recover_cluster(const ObjectCall& call);
JsonTask readdress_cluster(const ObjectCall& call);

}  // namespace cairn::admin
