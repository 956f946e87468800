// A scan that skips over folders, for listings with a delimiter. The group's leader does the seeking, so that a page of
// folders takes one call instead of one for each.
#pragma once

#include <functional>

#include "kv/ordered_store.h"
#include "reactor/loop.h"

namespace cairn::kv {

// Applies ScanOptions::delimiter with the plain scans of `scan`. The page is not of one moment.
Task<Result<ScanResult>> scan_folders(Loop& loop, std::function<Task<Result<ScanResult>>(ScanOptions)> scan,
                                      ScanOptions options);

}  // namespace cairn::kv
