#include "object/losses/suspect_chunks.h"

#include <utility>

#include "control/sets.h"
#include "erasure/stripes.h"
#include "object/placement/coded_data.h"
#include "object/records/layout.h"
#include "reactor/backoff.h"

namespace cairn::object {

Task<bool> SuspectChunks::list() {
  if (base_.stripes == nullptr) co_return false;
  const size_t known = chunks_.size();
  const std::set<engine::ChunkId> chunks = co_await base_.stripes->fragments().all_corrupt_chunks(context_.cancel);
  for (const engine::ChunkId& chunk : chunks) add(chunk);
  for (const engine::ChunkId& fragment : base_.stripes->suspects().fragments())
    chunks_.insert(control::fragment_of(fragment, 0));
  co_return chunks_.size() > known;
}

void SuspectChunks::add(const engine::ChunkId& chunk) {
  chunks_.insert(base_.client.map().code_of(control::pool_of(chunk)) ? control::fragment_of(chunk, 0) : chunk);
}

Task<void> SuspectChunks::list_shard(control::ReplicaEntry place, Time deadline) {
  constexpr Duration kBusyPause = milliseconds(20);
  const client::CallContext call{.deadline = deadline, .cancel = context_.cancel};
  const auto chunks = co_await retry(
      base_.loop, {kBusyPause}, deadline, call.cancel,
      [&] { return base_.stripes->fragments().corrupt_chunks(place, call); },
      [](Errc code) { return code == Errc::busy; });
  if (!chunks) co_return;
  for (const engine::ChunkId& chunk : *chunks) add(chunk);
}

Task<Result<void>> SuspectChunks::list_holders(std::vector<DataRef> runs, Duration timeout) {
  if (base_.stripes == nullptr) co_return Result<void>();
  std::set<engine::GroupId> groups;
  for (const DataRef& data : runs) {
    CO_TRY(co_await base_.yield(context_.cancel));
    if (!data.striping) {
      for (uint32_t number = 0; number < data.chunk_count(); ++number)
        groups.insert(base_.client.group_of_chunk(data.id.chunk(number)));
      continue;
    }
    CO_TRY(const erasure::StripeRun run, stripes_of(base_, data));
    for (uint32_t number = 0; number < run.count(); ++number) {
      const auto set = control::set_of_stripe(base_.client.map(), run.at(number).id);
      groups.insert(set.begin(), set.end());
    }
  }
  std::set<std::pair<Id128, uint32_t>> shards;
  for (const engine::GroupId group : groups) {
    const control::ClusterMap& map = base_.client.map();
    const control::GroupEntry* entry = map.find_group(group);
    if (entry == nullptr) continue;
    for (const control::ReplicaEntry& place : entry->replicas) {
      if (map.is_coded(group) && base_.stripes->fragments().is_down({group, place, entry->epoch})) continue;
      shards.emplace(place.device, place.shard);
    }
  }
  Scope calls(base_.loop);
  for (const auto& [device, shard] : shards)
    calls.spawn(&SuspectChunks::list_shard, this, control::ReplicaEntry{device, shard}, base_.loop.now() + timeout);
  co_await calls.join();
  for (const engine::ChunkId& fragment : base_.stripes->suspects().fragments()) add(fragment);
  co_return Result<void>();
}

bool SuspectChunks::affect(const DataRef& run) const {
  const auto first = chunks_.lower_bound(run.id.chunk(0));
  return first != chunks_.end() && DataId::of_chunk(*first) == run.id;
}

Task<Result<void>> SuspectChunks::check_stored(DataRef data) const {
  if (!data.striping) {
    for (uint32_t number = 0; number < data.chunk_count(); ++number) {
      const Piece last = last_byte_of_chunk(data, number);
      CO_TRY(const mem::BufChain byte,
             co_await base_.client.chunk_read(last.chunk, last.offset, last.length, context_));
      if (byte.empty()) co_return Error(Errc::not_found, "the end of a chunk");
    }
    co_return co_await check_replicated(data);
  }
  CO_TRY(const erasure::StripeRun run, stripes_of(base_, data));
  for (uint32_t number = 0; number < run.count(); ++number) {
    CO_TRY(co_await base_.stripes->check(run.at(number).id, context_));
    CO_TRY(co_await check_stripe(run.at(number)));
  }
  co_return Result<void>();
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
