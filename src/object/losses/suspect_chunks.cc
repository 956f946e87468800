#include "object/losses/suspect_chunks.h"

#include "erasure/stripes.h"

namespace cairn::object {

Task<bool> SuspectChunks::list() {
  if (base_.stripes == nullptr) co_return false;
  const size_t known = chunks_.size();
  const std::set<engine::ChunkId> chunks = co_await base_.stripes->fragments().all_corrupt_chunks(context_.cancel);
  for (const engine::ChunkId& chunk : chunks)
    chunks_.insert(base_.client.map().code_of(control::pool_of(chunk)) ? control::fragment_of(chunk, 0) : chunk);
  for (const engine::ChunkId& fragment : base_.stripes->suspects().fragments())
    chunks_.insert(control::fragment_of(fragment, 0));
  co_return chunks_.size() > known;
}

Task<Result<void>> SuspectChunks::check_replicated(DataRef run) const {
  constexpr uint32_t kStepBytes = 256 * 1024;
  Result<void> outcome;
  for (auto at = chunks_.lower_bound(run.id.chunk(0)); at != chunks_.end() && DataId::of_chunk(*at) == run.id; ++at) {
    for (uint32_t offset = 0; offset < engine::kChunkBytes; offset += kStepBytes) {
      const auto bytes = co_await base_.client.chunk_read(*at, offset, kStepBytes, context_);
      if (is_data_loss(bytes.code())) co_return bytes.error();
      if (!bytes) outcome = bytes.error();
      if (!bytes || bytes->size() < kStepBytes) break;
    }
  }
  co_return outcome;
}

Task<Result<void>> SuspectChunks::check_stripe(erasure::Stripe stripe) const {
  if (!chunks_.contains(stripe.id)) co_return Result<void>();
  for (engine::Extent range; range.end() < stripe.bytes;) {
    range = {.offset = range.end(), .length = stripe.bytes - range.end()};
    range.length = base_.stripes->read_length(stripe, range);
    CO_TRY(co_await base_.stripes->read(stripe, range, context_));
  }
  co_return Result<void>();
}

}  // namespace cairn::object
