// The part of Worker that keeps the surviving versions of missing chunks. After a loss, a chunk in the deletion queue
// can be the only copy of a file's data: docs/decisions/0164-salvaging-files.md.
#include <algorithm>
#include <vector>

#include "client/losses.h"
#include "file/chunk_versions.h"
#include "file/leader/keys.h"
#include "file/leader/worker.h"
#include "kv/prefix_store.h"

namespace cairn::file {

uint64_t Worker::last_loss_affecting(Id128 chunk) const {
  const client::Client& client = space_.context_.client;
  return std::max(space_.loss_, client::last_loss(client, client.group_of_chunk(chunk)));
}

Task<Result<bool>> Worker::is_missing(Id128 chunk) {
  client::Client& client = space_.context_.client;
  const engine::GroupId group = client.group_of_chunk(chunk);
  CO_TRY(outages_.check(group));
  const Time deadline = space_.context_.loop.now() + client::Outages::kProbeTimeout;
  const auto read = co_await client.chunk_read(chunk, 0, 0, {.deadline = deadline, .cancel = cancel_});
  co_await outages_.note(group, read.code(), cancel_);
  if (!read && !means_missing_chunk(read.code())) co_return read.error();
  co_return !read;
}

Task<void> Worker::note_if_missing(Namespace::ChunkReference reference) {
  const Result<bool> missing = co_await is_missing(reference.chunk);
  if (missing.value_or(true)) space_.suspect_chunks_.emplace(without_version(reference.chunk), reference);
}

Task<Result<void>> Worker::probe_references(char kind) {
  constexpr size_t kReferencesOfPage = 64;  // which are probed at once
  const std::string all(1, kind);
  for (std::string begin = all;;) {
    CO_TRY(const auto page, co_await space_.store_.scan(begin, kv::prefix_end(all), kReferencesOfPage, cancel_));
    std::vector<Namespace::ChunkReference> references;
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
    Scope probes(space_.context_.loop);
    for (const auto& reference : references) probes.spawn(&Worker::note_if_missing, this, reference);
    co_await probes.join();
    if (cancel_.cancelled()) co_return Error(cancel_.reason());
    if (!page.more) co_return Result<void>{};
    begin = page.items.back().key + '\0';
    co_await space_.context_.loop.yield();
  }
}

Task<Result<void>> Worker::find_missing_chunks() {
  const uint64_t loss = std::max(space_.loss_, client::last_loss(space_.context_.client, space_.store_.pool()));
  if (loss <= space_.checked_loss_ || space_.state_.header.destroyed) co_return Result<void>{};
  space_.suspect_chunks_.clear();
  const std::string verified_key = keys::numbered(keys::kVerified, loss);
  CO_TRY(const auto verified, co_await space_.store_.get(verified_key, cancel_));
  if (!verified) {
    // In the order in which a reference moves.
    CO_TRY(co_await probe_references(keys::kMapping));
    CO_TRY(co_await probe_references(keys::kRetained));
  }
  space_.checked_loss_ = loss;
  if (verified || !space_.suspect_chunks_.empty()) co_return Result<void>{};
  co_return co_await transact([&verified_key](Transaction& transaction) {
    transaction.put(verified_key, Job());
    return FsResult<void>();
  });
}

Task<Result<bool>> Worker::is_referenced(Namespace::ChunkReference reference) {
  const std::string mapping_key = keys::mapping(reference.inode, reference.index);
  CO_TRY(const auto live, co_await space_.store_.get(mapping_key, cancel_));
  if (live) {
    CO_TRY(const Mapping mapping, unseal_record<Mapping>(*live));
    if (mapping.chunk == reference.chunk) co_return true;
  }
  const std::string retained_key = keys::retained(reference.chunk);
  CO_TRY(const auto retained, co_await space_.store_.get(retained_key, cancel_));
  co_return retained.has_value();
}

Task<Result<bool>> Worker::is_survivor(Id128 chunk) {
  if (space_.state_.header.destroyed) co_return false;
  if (last_loss_affecting(chunk) > space_.checked_loss_)
    co_return Error(Errc::unavailable, "a group has just been recovered");
  // The iterators stay valid: only this worker changes the map, and not while it deletes.
  const auto suspects = space_.suspect_chunks_.equal_range(without_version(chunk));
  for (auto at = suspects.first; at != suspects.second; ++at) {
    CO_TRY(const bool missing, co_await is_missing(at->second.chunk));
    if (!missing) continue;
    CO_TRY(const bool referenced, co_await is_referenced(at->second));
    if (referenced) co_return true;
  }
  co_return false;
}

}  // namespace cairn::file
