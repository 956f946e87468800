// The listing of all versions: keys with a history come from r/, and all others from o/ (key_state.h).
#pragma once

#include "object/buckets.h"
#include "object/core.h"

namespace cairn::object {

Task<Result<ListResult>> list_versions(Core& core, Buckets::Ref bucket, ListQuery query, CallContext context);

}  // namespace cairn::object
