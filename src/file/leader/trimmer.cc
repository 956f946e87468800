#include "file/leader/trimmer.h"

#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"
#include "file/chunk_edits.h"
#include "file/leader/keys.h"
#include "file/operations/operations.h"
#include "kv/prefix_store.h"

namespace cairn::file {

// Each try wakes the worker, so a failure must not be repeated at once.
Task<Result<void>> Trimmer::run() {
  constexpr Duration kTrimRetry = seconds(10);
  if (worker_.loop.now() < next_try_) {
    worker_.has_jobs = true;
    co_return Result<void>{};
  }
  const Result<void> trimmed = co_await trim_chunks();
  if (!trimmed) next_try_ = worker_.loop.now() + kTrimRetry;
  co_return trimmed;
}

Task<Result<void>> Trimmer::trim_chunks() {
  constexpr size_t kTrimsOfPage = 128;
  const std::string all(1, keys::kTrim);
  Result<void> first_error;
  for (std::string begin = all;;) {
    CO_TRY(const auto page, co_await worker_.store.scan(begin, kv::prefix_end(all), kTrimsOfPage, worker_.cancel));
    for (const kv::KeyValue& item : page.items) {
      Result<void> trimmed = co_await trim_chunk(item.key);
      // A full shard responds busy while data can move. Each trim would wait for that, and hold up the deletes.
      if (trimmed.code() == Errc::no_space || trimmed.code() == Errc::busy) co_return trimmed;
      if (first_error) first_error = std::move(trimmed);
    }
    if (!page.more) co_return first_error;
    begin = page.items.back().key + '\0';
    CO_TRY(co_await worker_.confirm());
  }
}

// The job stays until a later pass finds that the file no longer has the chunk.
Task<Result<void>> Trimmer::trim_chunk(std::string key) {
  client::Client& client = worker_.client;
  const Id128 chunk = keys::trailing_id(key);
  const uint64_t offset = keys::number_at<8>(key, 9) * engine::kChunkBytes;
  const Request request{.node = {keys::number_at<8>(key, 1)}, .caller = {.trusted = true, .smb = true}};
  CO_TRY(worker_.outages.check(client.group_of_chunk(chunk)));
  Reply reply;
  CO_TRY(co_await worker_.transact([&](Transaction& transaction) -> FsResult<void> {
    reply = {};
    TRY(plan_trim({transaction, request, reply}, offset, chunk, client.epoch()));
    if (reply.chunk.step == ChunkPlan::Step::none) transaction.erase(key);
    return {};
  }));
  if (reply.chunk.step == ChunkPlan::Step::none) co_return Result<void>{};
  ASSERT(reply.chunk.source == chunk);
  const Result<void> cloned = co_await clone_chunk(
      client, reply.chunk, {.deadline = worker_.loop.now() + kChunkWriteTime, .cancel = worker_.cancel});
  co_await worker_.outages.note(client.group_of_chunk(chunk), cloned.code(), worker_.cancel);
  if (!cloned && cloned.code() != Errc::not_found) co_return cloned;
  worker_.has_jobs = true;
  co_return co_await worker_.transact([&](Transaction& transaction) -> FsResult<void> {
    if (!cloned) {
      transaction.erase(key);  // The chunk has been deleted, or is lost.
      return {};
    }
    const FsResult<void> installed = perform({transaction, request, reply}, op::InstallChunk{offset, reply.chunk});
    return installed.status() == Status::stale ? FsResult<void>() : installed;
  });
}

}  // namespace cairn::file
