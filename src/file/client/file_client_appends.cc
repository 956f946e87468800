// The part of FileClient that appends. The leader admits an append as a write at the file's size.
//
// Invariant: the size changes only when all bytes are stored. Until then other appends overlap this one, and wait.
#include <algorithm>

#include "base/assert.h"
#include "engine/geometry.h"
#include "file/client/file_client.h"
#include "file/request_status.h"
#include "reactor/backoff.h"

namespace cairn::file {

Task<Reply> FileClient::append(Request request, mem::BufChain data, CallContext context) {
  ASSERT(!data.empty());
  ASSERT(data.size() <= engine::kChunkBytes);
  context = with_deadline(context);
  const Id128 id = request.id.is_zero() ? new_id() : request.id;
  Reply reply;
  Id128 missing;
  Backoff backoff = new_backoff(context);
  for (uint32_t waits = 0;; ++waits) {
    CallContext limited = context;
    limited.deadline = std::min(context.deadline, context_.loop.now() + kChunkWriteTime);
    request.id = id;
    std::vector<Admitted> pieces = co_await begin_append(request, data, reply, context);
    if (!reply.ok() || reply.chunk.step != ChunkPlan::Step::access) {
      co_await abandon(request, pieces, op::EndWrite::Outcome::refused, context.cancel);
      if (reply.ok() && reply.chunk.step == ChunkPlan::Step::copy) {
        const Piece whole{.write = {.offset = reply.offset, .length = static_cast<uint32_t>(data.size())},
                          .data = data,
                          .id = id,
                          .appends = true};
        co_await replace_chunk(request, whole, reply, missing, limited);
      }
    } else if (pieces.size() == 1) {
      (void)co_await write_chunk(request, pieces.front().piece, reply, limited);
    } else {
      co_await append_across_chunks(request, pieces, reply, limited);
    }
    if (reply.ok()) co_return reply;
    if (reply.status != Status::try_again && reply.status != Status::unavailable)
      co_return Reply{.status = reply.status};
    if (!co_await may_retry(backoff, waits, context)) co_return Reply{.status = Status::unavailable};
  }
}

Task<std::vector<FileClient::Admitted>> FileClient::begin_append(Request& request, mem::BufChain data, Reply& reply,
                                                                 CallContext context) {
  op::BeginAppend begin{.ticket = new_ticket(),
                        .length = static_cast<uint32_t>(data.size()),
                        .map_epoch = context_.client.epoch(),
                        .data = data.size() <= kInlineBytes ? inline_bytes(data) : std::string()};
  std::vector<Admitted> pieces;
  while (!data.empty()) {
    request.operation = begin;
    co_await ask(request, reply, context);
    if (!reply.ok() || reply.chunk.step != ChunkPlan::Step::access) break;
    if (!begin.continues) begin.continues = reply.offset;
    const uint32_t length = bytes_in_chunk(reply.offset, data.size());
    const bool aligned = (*begin.continues | length) % engine::kPageBytes == 0;
    pieces.push_back({{{begin.ticket, reply.offset, length}, data.split_front(length), aligned}, reply.chunk});
  }
  co_return pieces;
}

Task<void> FileClient::append_across_chunks(Request& request, const std::vector<Admitted>& pieces, Reply& reply,
                                            CallContext context) {
  ASSERT(pieces.size() == 2);
  Result<void> written;
  for (const auto& [piece, plan] : pieces) {
    if (written) written = co_await change_chunk(plan, piece, context);
  }
  if (written) {
    request.operation =
        op::EndAppend{{pieces[0].piece.write, pieces[0].plan.id}, {pieces[1].piece.write, pieces[1].plan.id}};
    co_await ask(request, reply, {.deadline = context_.loop.now() + kChunkWriteTime, .cancel = context.cancel});
  } else {
    reply.status = chunk_status(request.claim, written.error());
  }
  // That freezes both chunks, so that bytes which have landed never become part of the file.
  if (!reply.ok()) co_await abandon(request, pieces, op::EndWrite::Outcome::unknown, context.cancel);
}

// If this fails, the leader gives the pieces up when they are overdue.
Task<void> FileClient::abandon(Request request, const std::vector<Admitted>& pieces, op::EndWrite::Outcome outcome,
                               CancelToken cancel) {
  request.id = {};
  const CallContext context{.deadline = context_.loop.now() + kChunkWriteTime, .cancel = cancel};
  for (const auto& [piece, plan] : pieces) {
    request.operation = op::EndWrite{piece.write, plan.id, outcome};
    Reply ignored;
    co_await ask(request, ignored, context);
  }
}

}  // namespace cairn::file
