// Whether objects have data in a pool, wherever their buckets' indexes are.
#pragma once

#include "object/core.h"

namespace cairn::object {

// If the pool has chunks, it reads the records of all objects. Errors: as References::mark.
Task<Result<bool>> has_referenced_chunks(Base base, control::PoolId pool, client::CallContext context);

}  // namespace cairn::object
