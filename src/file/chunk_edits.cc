#include "file/chunk_edits.h"

#include <algorithm>

#include "engine/geometry.h"

namespace cairn::file {

Task<Result<void>> clear_range(client::Client& client, Id128 chunk, uint32_t begin, uint32_t end,
                               client::CallContext context) {
  const uint32_t first = std::min(end, static_cast<uint32_t>(engine::round_up(begin, engine::kPageBytes)));
  const uint32_t last = std::max(first, end / engine::kPageBytes * engine::kPageBytes);
  if (begin < first) CO_TRY(co_await client.chunk_zero(chunk, {begin, first - begin}, context));
  if (first < last) CO_TRY(co_await client.chunk_discard(chunk, {first, last - first}, context));
  if (last < end) CO_TRY(co_await client.chunk_zero(chunk, {last, end - last}, context));
  co_return Result<void>{};
}

Task<Result<void>> clone_chunk(client::Client& client, ChunkPlan plan, client::CallContext context) {
  const Result<void> cloned = co_await client.chunk_clone(plan.source, plan.id, context);
  if (!cloned && cloned.code() != Errc::already_exists) co_return cloned;
  co_return co_await clear_range(client, plan.id, plan.length, engine::kChunkBytes, context);
}

}  // namespace cairn::file
