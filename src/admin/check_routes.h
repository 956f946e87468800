// The handlers for the checks of stored data, and for the clock. Internal to admin/.
#pragma once

#include "admin/object_routes.h"

namespace cairn::admin {

JsonTask check_orphans(const ObjectCall& call);
JsonTask check_lost(const ObjectCall& call);
JsonTask delete_orphans(const ObjectCall& call);
JsonTask accept_bucket_loss(const ObjectCall& call);
JsonTask accept_clock(const ObjectCall& call);

}  // namespace cairn::admin
