// Moving a bucket's data to another pool.
#pragma once

#include "admin/requests/json_response.h"
#include "admin/routing/route.h"
#include "object/object_store.h"

namespace cairn::admin {

// Null: the bucket that the call names has never been converted.
JsonTask conversion_json(const Call& call);

}  // namespace cairn::admin
