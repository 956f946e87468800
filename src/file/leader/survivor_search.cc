#include "file/leader/survivor_search.h"

#include <algorithm>
#include <vector>

#include "client/losses.h"
#include "file/chunk_versions.h"
#include "file/leader/keys.h"
#include "kv/prefix_store.h"

namespace cairn::file {

uint64_t SurvivorSearch::last_loss_affecting(Id128 chunk) const {
  const client::Client& client = worker_.client;
  return std::max(worker_.loss, client::last_loss(client, client.group_of_chunk(chunk)));
}

Task<Result<bool>> SurvivorSearch::is_missing(Id128 chunk) {
  client::Client& client = worker_.client;
  const engine::GroupId group = client.group_of_chunk(chunk);
  CO_TRY(worker_.outages.check(group));
  const Time deadline = worker_.loop.now() + client::Outages::kProbeTimeout;
  const auto read = co_await client.chunk_read(chunk, 0, 0, {.deadline = deadline, .cancel = worker_.cancel});
  co_await worker_.outages.note(group, read.code(), worker_.cancel);
  if (!read && !means_missing_chunk(read.code())) co_return read.error();
  co_return !read;
}

Task<void> SurvivorSearch::note_if_missing(ChunkReference reference) {
  const Result<bool> missing = co_await is_missing(reference.chunk);
  if (missing.value_or(true)) found_.suspects.emplace(without_version(reference.chunk), reference);
}

Task<Result<void>> SurvivorSearch::probe_references(char kind) {
  constexpr size_t kReferencesOfPage = 64;  // which are probed at once
  const std::string all(1, kind);
  for (std::string begin = all;;) {
    CO_TRY(const auto page, co_await worker_.store.scan(begin, kv::prefix_end(all), kReferencesOfPage, worker_.cancel));
    std::vector<ChunkReference> references;
    for (const kv::KeyValue& item : page.items) {
      if (kind == keys::kRetained) {
        const Id128 chunk = keys::trailing_id(item.key);
        if (last_loss_affecting(chunk) != 0) references.push_back({.chunk = chunk});
        continue;
      }
      CO_TRY(const Mapping mapping, unseal_record<Mapping>(item.value));
      if (mapping.is_inline() || mapping.length == 0 || last_loss_affecting(mapping.chunk) < mapping.since) continue;
      references.push_back({mapping.chunk, keys::number_at<8>(item.key, 1), keys::number_at<8>(item.key, 9)});
    }
    Scope probes(worker_.loop);
    for (const auto& reference : references) probes.spawn(&SurvivorSearch::note_if_missing, this, reference);
    co_await probes.join();
    if (worker_.cancel.cancelled()) co_return Error(worker_.cancel.reason());
    if (!page.more) co_return Result<void>{};
    begin = page.items.back().key + '\0';
    co_await worker_.loop.yield();
  }
}

Task<Result<void>> SurvivorSearch::find_missing_chunks() {
  const uint64_t loss = std::max(worker_.loss, client::last_loss(worker_.client, worker_.store.pool()));
  if (loss <= found_.checked_loss || worker_.state.header.destroyed) co_return Result<void>{};
  found_.suspects.clear();
  const std::string verified_key = keys::numbered(keys::kVerified, loss);
  CO_TRY(const auto verified, co_await worker_.store.get(verified_key, worker_.cancel));
  if (!verified) {
    // In the order in which a reference moves.
    CO_TRY(co_await probe_references(keys::kMapping));
    CO_TRY(co_await probe_references(keys::kRetained));
  }
  found_.checked_loss = loss;
  if (verified || !found_.suspects.empty()) co_return Result<void>{};
  co_return co_await worker_.transact([&verified_key](Transaction& transaction) {
    transaction.put(verified_key, Job());
    return FsResult<void>();
  });
}

Task<Result<bool>> SurvivorSearch::is_referenced(ChunkReference reference) {
  const std::string mapping_key = keys::mapping(reference.inode, reference.index);
  CO_TRY(const auto live, co_await worker_.store.get(mapping_key, worker_.cancel));
  if (live) {
    CO_TRY(const Mapping mapping, unseal_record<Mapping>(*live));
    if (mapping.chunk == reference.chunk) co_return true;
  }
  const std::string retained_key = keys::retained(reference.chunk);
  CO_TRY(const auto retained, co_await worker_.store.get(retained_key, worker_.cancel));
  co_return retained.has_value();
}

Task<Result<bool>> SurvivorSearch::is_survivor(Id128 chunk) {
  if (worker_.state.header.destroyed) co_return false;
  if (last_loss_affecting(chunk) > found_.checked_loss)
    co_return Error(Errc::unavailable, "a group has just been recovered");
  // The iterators stay valid: only this worker changes the map, and not while it deletes.
  const auto suspects = found_.suspects.equal_range(without_version(chunk));
  for (auto at = suspects.first; at != suspects.second; ++at) {
    CO_TRY(const bool missing, co_await is_missing(at->second.chunk));
    if (!missing) continue;
    CO_TRY(const bool referenced, co_await is_referenced(at->second));
    if (referenced) co_return true;
  }
  co_return false;
}

}  // namespace cairn::file
