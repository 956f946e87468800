// A shard fetches a corrupt page from the other replicas by its checksum. Without the chunk's map it has no checksums,
// so another replica must lead.
#pragma once

#include "base/status.h"

namespace cairn::replica {

// engine::SlotCache::load() gives its errors this context.
template <typename T>
bool has_corrupt_map(const Result<T>& read) {
  return read.code() == Errc::corrupt && read.error().message().starts_with("the map of chunk");
}

}  // namespace cairn::replica
