// Changes of a file's chunks that both gateways and the leader make.
#pragma once

#include <cstdint>

#include "client/client.h"
#include "file/protocol.h"

namespace cairn::file {

// Zeroes the parts of pages at the two ends, and gives the whole pages back.
Task<Result<void>> clear_range(client::Client& client, Id128 chunk, uint32_t begin, uint32_t end,
                               client::CallContext context);
// Makes `plan.id` share the first `plan.length` bytes of `plan.source`. Errors also: not_found, for the source.
Task<Result<void>> clone_chunk(client::Client& client, ChunkPlan plan, client::CallContext context);

}  // namespace cairn::file
