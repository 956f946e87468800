// The listing of all versions: keys with a history come from r/, and all others from o/ (key_state.h).
#pragma once

#include "object/index/index_scan.h"

namespace cairn::object {

Task<Result<ListResult>> list_versions(IndexScan& index, ListQuery query);

}  // namespace cairn::object
