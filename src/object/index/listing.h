// Listing in key order, with a prefix and a delimiter, by seeking: the group's leader jumps over the keys
// under a common prefix. At most one page of records is in memory.
#pragma once

#include <string>

#include "object/index/index_scan.h"

namespace cairn::object {

Task<Result<ListResult>> list_objects(IndexScan& index, ListQuery query);
Task<Result<ObjectStore::UploadList>> list_uploads(IndexScan& index, ObjectStore::UploadQuery query);

}  // namespace cairn::object
