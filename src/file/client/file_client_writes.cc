// The part of FileClient that changes a file's data: docs/design/files.md.
#include <algorithm>
#include <array>
#include <bit>

#include "client/losses.h"
#include "engine/geometry.h"
#include "engine/overload.h"
#include "file/chunk_edits.h"
#include "file/client/file_client.h"
#include "file/codec.h"
#include "file/request_status.h"
#include "mem/copy.h"
#include "reactor/backoff.h"

namespace cairn::file {
namespace {

using engine::kChunkBytes;
using engine::kPageBytes;

static_assert(engine::kOverloadedWriteWait * 2 < kChunkWriteTime);

// A write that outgrows the inline data and ends within this offset is merged with it, at the cost of copying it.
constexpr uint64_t kMergedWriteBytes = engine::kUnitBytes;

// Each attempt at a copy leaves a record, which stays until the device is back.
constexpr Duration kFencedCopyPause = seconds(2);

// Each piece of a request has an id of its own.
Id128 id_of_piece(Id128 request, uint64_t offset) {
  auto halves = std::bit_cast<std::array<uint64_t, 2>>(request);
  halves[1] += offset / kChunkBytes;
  return std::bit_cast<Id128>(halves);
}

}  // namespace

std::string FileClient::inline_bytes(const mem::BufChain& data) const {
  std::string bytes(data.size(), '\0');
  std::span<std::byte> rest = std::as_writable_bytes(std::span(bytes));
  data.for_each([&](std::span<const std::byte> slice) {
    mem::copy_payload(context_.pool.copied(), rest.first(slice.size()), slice);
    rest = rest.subspan(slice.size());
  });
  return bytes;
}

uint64_t FileClient::new_ticket() { return std::bit_cast<std::array<uint64_t, 2>>(new_id())[0]; }

Task<Reply> FileClient::write(Request request, uint64_t offset, mem::BufChain data, CallContext context) {
  context = with_deadline(context);
  if (offset > kMaxFileBytes - data.size()) co_return Reply{.status = Status::file_too_large};
  const Id128 id = request.id.is_zero() ? new_id() : request.id;
  const bool begins_aligned = offset % kPageBytes == 0;
  Reply reply;
  for (bool first = true; !data.empty() && reply.ok(); first = false) {
    const uint32_t length = bytes_in_chunk(offset, data.size());
    Piece piece{
        {.offset = offset, .length = length}, data.split_front(length), begins_aligned && length % kPageBytes == 0};
    piece.id = id_of_piece(id, offset);
    const Durability earlier = reply.durability;
    co_await write_piece(request, std::move(piece), reply, context);
    // If the leader has changed in between, the earlier piece's verifier makes the client write again.
    if (earlier.unstable) reply.durability = earlier;
    if (!first) reply.file.before.reset();  // Others may have changed the file in between.
    offset += length;
  }
  co_return reply;
}

Task<Reply> FileClient::punch_hole(Request request, uint64_t offset, uint64_t length, CallContext context) {
  const Id128 id = request.id.is_zero() ? new_id() : std::exchange(request.id, {});
  request.operation = op::GetAttributes();
  Reply reply = co_await call(request, context);
  if (!reply.ok()) co_return reply;
  const uint64_t size = reply.file.after->size;
  const uint64_t end = offset + std::min(length, size - std::min(size, offset));
  // The last piece is never skipped. Its id doesn't depend on the size, which a repetition may find changed.
  const Id128 last = id_of_piece(id, offset + std::min(length - 1, UINT64_MAX - offset));
  while (offset < end && reply.ok()) {
    const uint32_t bytes = bytes_in_chunk(offset, end - offset);
    const Id128 own = offset + bytes == end ? last : id_of_piece(id, offset);
    Piece piece{{.offset = offset, .length = bytes, .punches_hole = true}, {}, false, own, last};
    co_await write_piece(request, std::move(piece), reply, with_deadline(context));
    offset = std::max(offset + bytes, std::min(reply.offset, end - 1) / kChunkBytes * kChunkBytes);
  }
  reply.file.before.reset();
  co_return reply;
}

Task<void> FileClient::write_piece(Request& request, Piece piece, Reply& reply, CallContext context) {
  const bool may_be_inline = piece.write.offset + piece.write.length <= kInlineBytes;
  Id128 missing;
  Backoff backoff = new_backoff(context);
  for (uint32_t waits = 0;; ++waits) {
    request.id = piece.id;
    piece.write.ticket = new_ticket();
    std::string data = piece.write.punches_hole ? encode(piece.last_of_hole)
                       : may_be_inline          ? inline_bytes(piece.data)
                                                : std::string();
    request.operation = op::BeginWrite{piece.write, context_.client.epoch(), std::move(data)};
    const Time asked = context_.loop.now();
    co_await ask(request, reply, context);
    // The leader counts the time from its own moment, which is later.
    CallContext limited = context;
    limited.deadline = std::min(context.deadline, asked + kChunkWriteTime);
    if (reply.ok() && reply.chunk.step == ChunkPlan::Step::access) {
      const bool overloaded = co_await write_chunk(request, piece, reply, limited);
      // An attempt that the deadline cuts off has an unknown outcome, which costs a copy of the chunk.
      if (overloaded && context.deadline <= context_.loop.now() + engine::kOverloadedWriteWait)
        context.deadline = context_.loop.now();
    } else if (reply.ok() && reply.chunk.step == ChunkPlan::Step::copy) {
      co_await replace_chunk(request, piece, reply, missing, limited);
    }
    const bool again = reply.status == Status::try_again || reply.status == Status::unavailable;
    if (again && co_await may_retry(backoff, waits, context)) continue;
    if (!reply.ok()) reply = {.status = again ? Status::unavailable : reply.status};
    co_return;
  }
}

mem::BufChain FileClient::merge_with_inline_data(Reply& planned, const Piece& piece) {
  const uint64_t end = piece.write.offset + piece.write.length;
  if (!planned.chunk.source.is_zero() || end > kMergedWriteBytes) return {};
  ASSERT(piece.data.size() == piece.write.length);  // The leader punches holes into inline data itself.
  // A writer must not wait for more client memory, and the write itself needs the pool's reserves to complete.
  mem::BufChain merged =
      context_.pool.try_alloc_blocks(std::max<size_t>(planned.data.size(), end), mem::kMaxBlock, mem::Purpose::client);
  if (merged.empty()) return merged;
  planned.data.resize(merged.size());
  planned.data.replace(piece.write.offset, piece.write.length, inline_bytes(piece.data));
  mem::copy_payload(context_.pool.copied(), merged, std::as_bytes(std::span(planned.data)));
  return merged;
}

Task<void> FileClient::replace_chunk(Request& request, const Piece& piece, Reply& reply, Id128& missing,
                                     CallContext context) {
  const uint64_t offset = piece.write.offset;
  const ChunkName name{request.file_system, request.node.inode, offset / kChunkBytes};
  const auto [entry, is_first] = copies_.try_emplace(name, std::make_shared<Event>(context_.loop));
  const std::shared_ptr<Event> copied = entry->second;
  mem::BufChain merged = is_first ? merge_with_inline_data(reply, piece) : mem::BufChain();
  const bool merges = !merged.empty();
  Result<void> made;
  if (merges) {
    made = co_await context_.client.chunk_write(reply.chunk.id, 0, std::move(merged), context);
  } else if (is_first) {
    made = co_await make_copy(reply, context);
  } else {
    made = co_await copied->wait(context.cancel);
  }
  // The source has been replaced and deleted since, unless the leader names it again.
  const bool replaced =
      made.code() == Errc::not_found && std::exchange(missing, reply.chunk.source) != reply.chunk.source;
  reply.status = made || replaced ? Status::try_again : chunk_status(request.claim, made.error());
  if (!is_first) co_return;
  if (made && merges) {
    request.id = piece.id;
    request.operation = op::InstallWrite{piece.write, reply.chunk, piece.appends};
    co_await ask(request, reply, context);
  } else if (made) {
    request.id = {};
    request.operation = op::InstallChunk{offset, reply.chunk};
    Reply ignored;  // The next BeginWrite tells.
    co_await ask(request, ignored, context);
  } else if (request.claim.flushes && made.code() == Errc::device_fenced) {
    (void)co_await context_.loop.sleep(kFencedCopyPause, context.cancel);
  }
  copies_.erase(name);
  copied->set();
}

Task<bool> FileClient::write_chunk(Request& request, const Piece& piece, Reply& reply, CallContext context) {
  using Outcome = op::EndWrite::Outcome;
  // After a refusal as overloaded, the leader admits the write again. A hole takes several calls, so it may be partial.
  if (!piece.write.punches_hole) context.retry_until = context.deadline;
  const Result<void> written = co_await change_chunk(reply.chunk, piece, context);
  const Outcome outcome = written                                   ? Outcome::written
                          : client::outcome_unknown(written.code()) ? Outcome::unknown
                                                                    : Outcome::refused;
  if (!written) request.id = {};
  request.operation = op::EndWrite{piece.write, reply.chunk.id, outcome};
  // The client has been admitted. This call has its own time, because the write may have used up all.
  const uint64_t revision = std::exchange(request.exports_revision, 0);
  co_await ask(request, reply, {.deadline = context_.loop.now() + kChunkWriteTime, .cancel = context.cancel});
  request.exports_revision = revision;
  if (!written) reply.status = chunk_status(request.claim, written.error());
  co_return !written && engine::is_overload(written.error());
}

Task<Result<void>> FileClient::change_chunk(const ChunkPlan& plan, const Piece& piece, CallContext context) {
  client::Client& client = context_.client;
  if (context_.loop.now() >= context.deadline) co_return Error(Errc::unavailable, "the leader's response came late");
  // A write would make a lost chunk anew, and what it had would then read as zeroes.
  if (plan.length > 0 && client::last_loss(client, client.group_of_chunk(plan.id)) > plan.since)
    CO_TRY(co_await client.chunk_read(plan.id, 0, 0, context));
  const auto begin = static_cast<uint32_t>(piece.write.offset % kChunkBytes);
  if (piece.write.punches_hole)
    co_return co_await clear_range(client, plan.id, begin, begin + piece.write.length, context);
  if (piece.aligned) co_return co_await client.chunk_write(plan.id, begin, piece.data, context);
  co_return co_await client.chunk_update(plan.id, begin, piece.data, context);
}

// After any error the copy is abandoned, so a call of unknown outcome can't land in a chunk that is in use.
Task<Result<void>> FileClient::make_copy(const Reply& planned, CallContext context) {
  client::Client& client = context_.client;
  const ChunkPlan& plan = planned.chunk;
  if (plan.source.is_zero()) {
    CO_TRY(mem::BufChain data,
           co_await context_.pool.alloc_chain(planned.data.size(), mem::Purpose::internal, context.cancel));
    mem::copy_payload(context_.pool.copied(), data, std::as_bytes(std::span(planned.data)));
    co_return co_await client.chunk_write(plan.id, 0, std::move(data), context);
  }
  co_return co_await clone_chunk(client, plan, context);
}

}  // namespace cairn::file
