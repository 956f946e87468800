// The part of LossWatch's search that finds lost files and file systems, and describes them for health.
#pragma once

#include "erasure/stripes.h"
#include "file/client/file_client.h"
#include "object/janitor.h"

namespace cairn::node {

Task<Result<object::LossWatch::Findings>> search_lost_files(file::FileClient* files, erasure::Stripes* stripes,
                                                            CancelToken cancel);

}  // namespace cairn::node
