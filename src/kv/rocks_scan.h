// One page of a scan, read in one direction and then confirmed in the other.
//
// Callers free space, drop replicas and remove buckets because a scan did not return a key, so a key that an iterator
// skips without an error destroys data. Both directions use one iterator and therefore one snapshot, but RocksDB merges
// and steps between files in separate code for each. See docs/design/devices.md.
#pragma once

#include <rocksdb/iterator.h>

#include <cstddef>

#include "kv/ordered_store.h"

namespace cairn::kv {

// The iterator's lower and upper bound are those of `options`, which include the view's prefix; items are returned
// without it. Errors: the iterator's; Corruption when the two directions disagree; Incomplete when the page
// would have more than `item_limit` items.
rocksdb::Status read_confirmed_page(rocksdb::Iterator& it, const ScanOptions& options, size_t prefix_size,
                                    size_t item_limit, ScanResult& result);

}  // namespace cairn::kv
