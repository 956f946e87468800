// The part of Worker that frees what a truncation has left in a file's last chunk. Like a writer, it replaces the
// frozen chunk by a copy, so nothing that it sends can change a chunk that is in use.
#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"
#include "file/chunk_edits.h"
#include "file/leader/keys.h"
#include "file/leader/worker.h"
#include "file/operations/operations.h"
#include "kv/prefix_store.h"

namespace cairn::file {

Task<Result<void>> Worker::trim_chunks() {
  constexpr size_t kTrimsOfPage = 128;
  const std::string all(1, keys::kTrim);
  Result<void> first_error;
  for (std::string begin = all;;) {
    CO_TRY(const auto page, co_await space_.store_.scan(begin, kv::prefix_end(all), kTrimsOfPage, cancel_));
    for (const kv::KeyValue& item : page.items) {
      Result<void> trimmed = co_await trim_chunk(item.key);
      // A full shard responds busy while data can move. Each trim would wait for that, and hold up the deletes.
      if (trimmed.code() == Errc::no_space || trimmed.code() == Errc::busy) co_return trimmed;
      if (first_error) first_error = std::move(trimmed);
    }
    if (!page.more) co_return first_error;
    begin = page.items.back().key + '\0';
    CO_TRY(co_await space_.confirm(space_.state_.header.sequence, cancel_));
  }
}

// The job stays until a later pass finds that the file no longer has the chunk.
Task<Result<void>> Worker::trim_chunk(std::string key) {
  client::Client& client = space_.context_.client;
  const Id128 chunk = keys::trailing_id(key);
  const uint64_t offset = keys::number_at<8>(key, 9) * engine::kChunkBytes;
  const Request request{.node = {keys::number_at<8>(key, 1)}, .caller = {.trusted = true, .smb = true}};
  CO_TRY(outages_.check(client.group_of_chunk(chunk)));
  Reply reply;
  CO_TRY(co_await transact([&](Transaction& transaction) -> FsResult<void> {
    reply = {};
    TRY(plan_trim({transaction, request, reply}, offset, chunk, client.epoch()));
    if (reply.chunk.step == ChunkPlan::Step::none) transaction.erase(key);
    return {};
  }));
  if (reply.chunk.step == ChunkPlan::Step::none) co_return Result<void>{};
  ASSERT(reply.chunk.source == chunk);
  const Result<void> cloned = co_await clone_chunk(
      client, reply.chunk, {.deadline = space_.context_.loop.now() + kChunkWriteTime, .cancel = cancel_});
  co_await outages_.note(client.group_of_chunk(chunk), cloned.code(), cancel_);
  if (!cloned && cloned.code() != Errc::not_found) co_return cloned;
  has_jobs_ = true;
  co_return co_await transact([&](Transaction& transaction) -> FsResult<void> {
    if (!cloned) {
      transaction.erase(key);  // The chunk has been deleted, or is lost.
      return {};
    }
    const FsResult<void> installed = perform({transaction, request, reply}, op::InstallChunk{offset, reply.chunk});
    return installed.status() == Status::stale ? FsResult<void>() : installed;
  });
}

}  // namespace cairn::file
