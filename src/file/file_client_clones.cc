// The part of FileClient that finds holes and clones ranges.
#include <algorithm>
#include <array>
#include <bit>
#include <utility>

#include "engine/geometry.h"
#include "file/file_client.h"
#include "mem/copy.h"

namespace cairn::file {
namespace {

using engine::kChunkBytes;

// Each searches 1 GiB. Beyond that a search says "data", which is always allowed.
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
    const Status status = shared && !*shared ? co_await copy_bytes(request, piece, context) : shared.status();
    if (status != Status::ok) co_return Reply{.status = status};
    rest = {rest.source, rest.source_offset + piece.length, rest.offset + piece.length, rest.length - piece.length};
  }
  // The range may end with a hole.
  for (const uint64_t end = range.offset + range.length;;) {
    file = co_await call(query, context);
    if (!file.ok() || file.file.after->size >= end || range.length == 0) co_return file;
    const op::SetAttributes extension{.changes = {.size = end}, .if_ctime = file.file.after->ctime};
    file = co_await call(about(request, request.node, extension), context);
    if (file.status != Status::changed) co_return file;
  }
}

Task<FsResult<bool>> FileClient::share_chunk(Request request, CloneRange piece, CallContext context) {
  const op::BeginClone begin{piece.source, piece.source_offset, context_.client.epoch()};
  const Reply planned = co_await call(about(request, request.node, begin), context);
  if (!planned.ok()) co_return planned.status;
  if (planned.chunk.step != ChunkPlan::Step::copy) co_return false;
  const Result<void> made = co_await make_copy(planned, context);
  if (made.code() == Errc::not_found) co_return false;  // The source has been replaced since.
  if (!made) co_return status_of(made.error());
  request.operation =
      op::InstallClone{{.offset = piece.offset, .length = static_cast<uint32_t>(piece.length)}, planned.chunk};
  const Reply installed = co_await call(for_step(std::move(request), CloneStep::share, piece.offset), context);
  if (!installed.ok() && installed.status != Status::changed) co_return installed.status;
  co_return installed.ok();
}

Task<Status> FileClient::copy_bytes(const Request& request, CloneRange piece, CallContext context) {
  const Request of_source = about(request, piece.source, op::GetAttributes());
  for (uint64_t done = 0; done < piece.length;) {
    const uint64_t from = piece.source_offset + done;
    const Reply found = co_await call(about(request, piece.source, op::Seek{from}), context);
    if (!found.ok()) co_return found.status;
    uint64_t bytes = std::min(piece.length - done, found.offset - std::min(found.offset, from));
    Reply reply;
    if (bytes > 0) {
      reply = co_await punch_hole(for_step(request, CloneStep::punch, piece.offset + done), piece.offset + done, bytes,
                                  context);
    } else {
      mem::BufChain data;
      const auto wanted = static_cast<uint32_t>(std::min<uint64_t>(piece.length - done, kCopyStepBytes));
      reply = co_await read(of_source, from, wanted, data, context);
      bytes = data.size();
      if (bytes == 0) co_return reply.status;  // The source has been truncated since.
      // What has been read is not laid out as a write needs it.
      Result<mem::BufChain> copy = co_await context_.pool.alloc_chain(bytes, mem::Purpose::internal, context.cancel);
      if (!copy) co_return status_of(copy.error());
      size_t copied = 0;
      data.for_each([&](std::span<const std::byte> slice) {
        mem::copy_payload(context_.pool.copied(), copy->slice(copied, slice.size()), slice);
        copied += slice.size();
      });
      reply = co_await write(for_step(request, CloneStep::write, piece.offset + done), piece.offset + done,
                             *std::move(copy), context);
    }
    if (!reply.ok()) co_return reply.status;
    done += bytes;
  }
  co_return Status::ok;
}

}  // namespace cairn::file
