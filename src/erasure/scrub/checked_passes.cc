#include "erasure/scrub/checked_passes.h"

#include <fmt/core.h>

#include <charconv>
#include <utility>

#include "client/srpc_client.h"

namespace cairn::erasure {

CheckedPasses::Entry& CheckedPasses::entry_of(const control::ReplicaEntry& place) {
  return entries_[fmt::format("L/parity-checked/{}/{}", place.device.to_string(), place.shard)];
}

std::optional<uint64_t> CheckedPasses::get(const control::ReplicaEntry& place) { return entry_of(place).stored; }

void CheckedPasses::set(const control::ReplicaEntry& place, uint64_t passes) { entry_of(place).wanted = passes; }

void CheckedPasses::poll() {
  if (scope_.running() == 0 && !scope_.token().cancelled()) scope_.spawn(&CheckedPasses::run, this);
}

Task<void> CheckedPasses::run() {
  for (auto& [key, entry] : entries_) (void)co_await synchronize(key, &entry);
}

Task<Result<void>> CheckedPasses::synchronize(std::string key, Entry* entry) {
  const CallContext context{.cancel = scope_.token()};
  if (!entry->stored) {
    CO_TRY(const auto text, co_await client_.storage().kv_get(control::kSystemGroup, key, context));
    uint64_t passes = UINT64_MAX;
    if (text) (void)std::from_chars(text->data(), text->data() + text->size(), passes);
    entry->stored = passes;
  }
  const std::optional<uint64_t> wanted = entry->wanted;
  if (!wanted || wanted == entry->stored) co_return Result<void>();
  kv::Batch batch;
  batch.mutations.push_back({std::move(key), std::to_string(*wanted)});
  CO_TRY(co_await client_.storage().kv_batch(control::kSystemGroup, std::move(batch), mem::Purpose::internal, context));
  entry->stored = wanted;
  co_return Result<void>();
}

}  // namespace cairn::erasure
