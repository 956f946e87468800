// The part of FileClient that finds holes, and clones and allocates ranges.
#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "base/assert.h"
#include "engine/geometry.h"
#include "file/client/file_client.h"
#include "file/request_status.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"
#include "reactor/deadline.h"

namespace cairn::file {
namespace {

using engine::kChunkBytes;

// Each passes over a hole, or 1 GiB of data. Beyond that a search says "data", which is always allowed.
constexpr uint32_t kMaxSeekCalls = 1024;
// Small, because the gateway has reserved no memory for it.
constexpr uint32_t kCopyStepBytes = 256 << 10;

Request about(Request request, Node node, Operation operation) {
  request.node = node;
  request.id = {};
  request.operation = std::move(operation);
  return request;
}

// Each step has an id of its own, so that a late copy of it can't undo newer writes.
enum class CloneStep : uint8_t { share, write, punch };
Request for_step(Request request, CloneStep step, uint64_t offset) {
  auto halves = std::bit_cast<std::array<uint64_t, 2>>(request.id);
  halves[1] ^= ((offset + 1) * 3 + std::to_underlying(step)) * 0x9e37'79b9'7f4a'7c15;
  request.id = std::bit_cast<Id128>(halves);
  return request;
}

}  // namespace

Task<Reply> FileClient::seek(Request request, uint64_t offset, bool hole, CallContext context) {
  request.id = {};
  for (uint32_t calls = 1;; ++calls) {
    request.operation = op::Seek{offset, hole};
    Reply reply = co_await call(request, context);
    if (!reply.ok() || !reply.more_entries) co_return reply;
    offset = reply.offset;
    if (calls < kMaxSeekCalls) continue;
    if (hole) reply.offset = reply.file.after->size;
    co_return reply;
  }
}

Task<Reply> FileClient::clone(Request request, CloneRange range, CallContext context) {
  if (request.id.is_zero()) request.id = new_id();
  const Request query = about(request, request.node, op::GetAttributes());
  Reply source = co_await call(about(request, range.source, op::Seek{UINT64_MAX}), context);
  if (!source.ok()) co_return source;
  const uint64_t source_size = source.file.after->size;
  if (range.may_be_short) {
    if (range.source_offset >= source_size) co_return Reply();
    range.length = std::min(range.length, source_size - range.source_offset);
  }
  if (range.source_offset > source_size || range.length > source_size - range.source_offset)
    co_return Reply{.status = Status::invalid};
  if (range.length == 0) range.length = source_size - range.source_offset;
  if (range.offset > kMaxFileBytes - range.length) co_return Reply{.status = Status::file_too_large};
  const uint64_t distance = std::max(range.offset, range.source_offset) - std::min(range.offset, range.source_offset);
  if (range.source == request.node && distance < range.length) co_return Reply{.status = Status::invalid};
  Reply file = co_await call(query, context);
  if (!file.ok()) co_return file;

  for (CloneRange rest = range; rest.length > 0;) {
    CloneRange piece = rest;
    piece.length = std::min(rest.length, kChunkBytes - rest.offset % kChunkBytes);
    const bool ends_both =
        piece.source_offset + piece.length == source_size && piece.offset + piece.length >= file.file.after->size;
    FsResult<bool> shared = false;
    if ((piece.offset | piece.source_offset) % kChunkBytes == 0 && (piece.length == kChunkBytes || ends_both))
      shared = co_await share_chunk(request, piece, with_deadline(context));
    if (!shared) co_return Reply{.status = shared.status()};
    FsResult<uint64_t> done = piece.length;
    if (!*shared) done = co_await copy_bytes(request, piece, rest.length, context);
    if (!done) co_return Reply{.status = done.status()};
    ASSERT(*done <= rest.length);
    rest = {rest.source, rest.source_offset + *done, rest.offset + *done, rest.length - *done};
    if (*done >= piece.length) continue;
    if (range.may_be_short) range.length -= rest.length;
    break;
  }
  file = co_await call(query, context);
  // The range may end with a hole.
  if (const uint64_t end = range.offset + range.length; file.ok() && range.length > 0 && file.file.after->size < end)
    file = co_await extend(std::move(request), end, context);
  file.offset = range.length;
  co_return file;
}

Task<Reply> FileClient::extend(Request request, uint64_t size, CallContext context) {
  request.operation = op::Extend{size};
  return call(std::move(request), context);
}

Task<Reply> FileClient::allocate(Request request, Allocation range, CallContext context) {
  if (range.length > kMaxFileBytes || range.offset > kMaxFileBytes - range.length)
    co_return Reply{.status = Status::file_too_large};
  if (request.id.is_zero()) request.id = new_id();
  Reply file = co_await call(about(request, request.node, op::GetAttributes()), context);
  if (!file.ok()) co_return file;
  // Counting the range's data would take a scan, so all of the file's data is taken to be there.
  const uint64_t size = file.file.after->size;
  const uint64_t present = std::min({range.length, file.file.after->allocated, size - std::min(size, range.offset)});
  if (const uint64_t needed = range.length - present; needed > 0) {
    Reply whole = co_await call(about(request, {}, op::Describe()), context);
    if (!whole.ok()) co_return whole;
    const uint64_t quota = whole.config->quota_bytes;
    if (quota != 0 && whole.usage.bytes + needed > quota) co_return Reply{.status = Status::quota_exceeded};
    if (needed > whole.usage.available_bytes) co_return Reply{.status = Status::no_space};
  }
  if (range.zeroes) {
    file = co_await punch_hole(for_step(request, CloneStep::punch, range.offset), range.offset, range.length, context);
    if (!file.ok()) co_return file;
  }
  co_return co_await extend(std::move(request), range.keeps_size ? 0 : range.offset + range.length, context);
}

Task<FsResult<bool>> FileClient::share_chunk(Request request, CloneRange piece, CallContext context) {
  const op::BeginClone begin{piece.source, piece.source_offset, context_.client.epoch()};
  const Reply planned = co_await call(about(request, request.node, begin), context);
  if (!planned.ok()) co_return planned.status;
  if (planned.chunk.step != ChunkPlan::Step::copy) co_return false;
  if (planned.offset < piece.source_offset + piece.length) co_return false;  // The source has been truncated since.
  const Result<void> made = co_await make_copy(planned, context);
  if (made.code() == Errc::not_found) co_return false;  // The source has been replaced since.
  if (is_lost_grant(made.code())) co_return false;
  if (!made) co_return status_of(made.error());
  request.operation =
      op::InstallClone{{.offset = piece.offset, .length = static_cast<uint32_t>(piece.length)}, planned.chunk};
  const Reply installed = co_await call(for_step(std::move(request), CloneStep::share, piece.offset), context);
  if (!installed.ok() && installed.status != Status::changed) co_return installed.status;
  co_return installed.ok();
}

Task<FsResult<mem::BufChain>> FileClient::copy_for_write(const mem::BufChain& data, CancelToken cancel) {
  Result<mem::BufChain> copy = co_await context_.pool.alloc_chain(data.size(), mem::Purpose::internal, cancel);
  if (!copy) co_return status_of(copy.error());
  size_t copied = 0;
  data.for_each([&](std::span<const std::byte> slice) {
    mem::copy_payload(context_.pool.copied(), copy->slice(copied, slice.size()), slice);
    copied += slice.size();
  });
  co_return *std::move(copy);
}

Task<FsResult<uint64_t>> FileClient::copy_bytes(const Request& request, CloneRange piece, uint64_t rest_bytes,
                                                CallContext context) {
  const Request of_source = about(request, piece.source, op::GetAttributes());
  uint64_t done = 0;
  while (done < piece.length) {
    const uint64_t from = piece.source_offset + done;
    const Reply found = co_await seek(of_source, from, false, context);
    if (!found.ok()) co_return found.status;
    uint64_t bytes = std::min(rest_bytes - done, found.offset - std::min(found.offset, from));
    // The chunk in which the hole ends may be shared as a whole.
    if (done + bytes > piece.length && done + bytes < rest_bytes) bytes -= (piece.offset + done + bytes) % kChunkBytes;
    Reply reply;
    if (bytes > 0) {
      reply = co_await punch_hole(for_step(request, CloneStep::punch, piece.offset + done), piece.offset + done, bytes,
                                  context);
    } else {
      mem::BufChain data;
      const auto wanted = static_cast<uint32_t>(std::min<uint64_t>(piece.length - done, kCopyStepBytes));
      reply = co_await read(of_source, from, wanted, data, context);
      bytes = data.size();
      if (!reply.ok()) co_return reply.status;
      if (bytes == 0) co_return done;  // The source has been truncated since.
      // Concurrent copies must not use up the internal reserve, which their writes wait for.
      if (context_.pool.try_alloc_blocks(bytes, mem::kMaxBlock, mem::Purpose::client).empty()) {
        data = mem::copy_to_heap(context_.pool, data);
        Deadline deadline(context_.loop, with_deadline(context).deadline, context.cancel);
        Result<mem::BufChain> copy = co_await mem::copy_to_pool(context_.pool, std::move(data), deadline.token());
        if (!copy) co_return status_of(copy.error());
        data = *std::move(copy);
      } else {
        CO_TRY(data, co_await copy_for_write(data, context.cancel));
      }
      reply = co_await write(for_step(request, CloneStep::write, piece.offset + done), piece.offset + done,
                             std::move(data), context);
    }
    if (!reply.ok()) co_return reply.status;
    done += bytes;
  }
  co_return done;
}

}  // namespace cairn::file
