// The part of FileClient that asks the leader and reads.
#include "file/client/file_client.h"

#include <algorithm>
#include <cstring>
#include <memory>

#include "base/log.h"
#include "client/srpc_client_call.h"
#include "engine/geometry.h"
#include "file/leader/service.h"
#include "file/request_status.h"
#include "mem/copy.h"
#include "mem/heap_chain.h"
#include "mem/spill_guard.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/small_or_data.h"

namespace cairn::file {
namespace {

constexpr Duration kFileCallTime = seconds(30);

}  // namespace

Backoff FileClient::new_backoff(const CallContext& context) const {
  return {context_.loop, {microseconds(500), milliseconds(100)}, context.deadline, context.cancel};
}

Task<bool> FileClient::may_retry(Backoff& backoff, uint32_t waits, const CallContext& context) {
  if (waits > 0 && context_.loop.now() < context.deadline) (void)co_await backoff.wait();
  co_return context_.loop.now() < context.deadline && !context.cancel.cancelled();
}

Id128 FileClient::new_id() {
  if (next_id_.is_zero()) next_id_ = Id128::random(context_.loop.rng());
  for (uint8_t& byte : next_id_.bytes) {
    if (++byte != 0) break;
  }
  return next_id_;
}

client::CallContext FileClient::with_deadline(CallContext context) const {
  if (context.deadline == Time::never()) context.deadline = context_.loop.now() + kFileCallTime;
  return context;
}

template <typename Method>
Task<Result<void>> FileClient::ask_by_message(engine::GroupId group, const Request& request, Reply& reply,
                                              CallContext context) {
  constexpr bool kLeased = std::is_same_v<Method, LeasedFileCall>;
  ASSERT(!kLeased || request.stability == Stability::unreported);
  std::string bytes = encode_message(request);
  if (kLeased) bytes += encode(request.claim);
  if (bytes.size() > FileCall::kMaxBytes) co_return Error(Errc::too_large, "the file request is too large");
  // A writer holds client memory already, and must not wait for more of it.
  const bool writes = is_write(request.operation);
  srpc::Message<typename Method::Request> message;
  CO_TRY(co_await replica::put_small_or_data(&message, &context_.pool, std::move(bytes),
                                             writes ? mem::Purpose::internal : mem::Purpose::client, context.cancel));
  CO_TRY(auto response, co_await context_.client.call_leader<Method>(group, &message, context));
  const auto received = replica::take_small_or_data(response);
  if (!(kLeased ? decode_with_leases(received, reply) : decode_message(received, reply)))
    co_return Error(Errc::protocol_error, "the file reply is malformed, or from a newer release");
  co_return Result<void>{};
}

Task<void> FileClient::ask(const Request& request, Reply& reply, CallContext context) {
  const engine::GroupId group = context_.client.group_of_key(request.file_system);
  Result<void> done = Errc::unavailable;
  if (context_.own != nullptr && context_.own->leads(group)) {
    Deadline deadline(context_.loop, context.deadline, context.cancel);
    done = co_await context_.own->execute(group, request, reply, deadline.token());
  }
  // Every request may be repeated.
  Backoff backoff = new_backoff(context);
  for (uint32_t waits = 0; !done && request_status(request.claim, done.error()) == Status::unavailable; ++waits) {
    if (!co_await may_retry(backoff, waits, context)) break;
    done = co_await (request.claim.holder.is_zero() ? ask_by_message<FileCall>(group, request, reply, context)
                                                    : ask_by_message<LeasedFileCall>(group, request, reply, context));
  }
  // The leader has met lost mappings or an unreadable record. A late flush gets the same status without any loss.
  if (done && reply.status == Status::io_error && !request.claim.flushes) context_.client.note_lost_data();
  if (done) co_return;
  LOG(debug, "file system {}: {}", request.file_system.to_string(), done.error().to_string());
  reply = {.status = request_status(request.claim, done.error())};
}

Task<Result<LeaseRecalls>> FileClient::renew_leases(LeaseRenewal renewal, CallContext context) {
  const engine::GroupId group = context_.client.group_of_key(renewal.file_system);
  if (context_.own != nullptr && context_.own->leads(group)) {
    Deadline deadline(context_.loop, context.deadline, context.cancel);
    co_return co_await context_.own->renew_leases(group, renewal, deadline.token());
  }
  srpc::Message<RenewLeases::Request> message;
  CO_TRY(co_await replica::put_small_or_data(&message, &context_.pool, encode(renewal), mem::Purpose::internal,
                                             context.cancel));
  CO_TRY(auto response, co_await context_.client.call_leader<RenewLeases>(group, &message, context));
  LeaseRecalls reply;
  if (!decode(replica::take_small_or_data(response), reply))
    co_return Error(Errc::protocol_error, "the reply to a renewal is malformed");
  co_return reply;
}

Task<Result<ChunkRights>> FileClient::check_chunk(Id128 file_system, Id128 chunk, CallContext context) {
  srpc::Message<CheckChunk::Request> message{.meta = {.file_system = file_system, .chunk = chunk}};
  const engine::GroupId group = context_.client.group_of_key(file_system);
  CO_TRY(const auto response, co_await context_.client.call_leader<CheckChunk>(group, &message, context));
  co_return response.meta;
}

Task<Reply> FileClient::call(Request request, CallContext context) {
  context = with_deadline(context);
  if (request.id.is_zero() && needs_id(request.operation)) request.id = new_id();
  Reply reply;
  Backoff backoff = new_backoff(context);
  for (uint32_t waits = 0;; ++waits) {
    co_await ask(request, reply, context);
    if (reply.status != Status::try_again) co_return reply;
    if (!co_await may_retry(backoff, waits, context)) co_return Reply{.status = Status::unavailable};
  }
}

Task<Reply> FileClient::read(Request request, uint64_t offset, uint32_t length, mem::BufChain& data,
                             CallContext context) {
  context = with_deadline(context);
  request.id = {};
  data.clear();
  Reply reply;
  mem::BufChain all;
  for (uint32_t left = length;;) {
    const auto piece =
        static_cast<uint32_t>(std::min<uint64_t>(left, engine::kChunkBytes - offset % engine::kChunkBytes));
    request.operation = op::BeginRead{offset, piece};
    const size_t before = all.size();
    const auto spill = all.empty() ? nullptr : std::make_unique<mem::SpillGuard>(context_.pool, all);
    reply.status = co_await read_piece(request, reply, all, context);
    if (!reply.ok()) co_return Reply{.status = reply.status};
    const bool at_end = all.size() - before < piece;
    offset += piece;
    left -= piece;
    if (at_end || left == 0) break;
  }
  if (mem::is_on_heap(all)) {
    all = mem::copy_to_heap(context_.pool, all);  // This frees the last piece's pool memory.
    Deadline deadline(context_.loop, context.deadline, context.cancel);
    Result<mem::BufChain> gathered = co_await mem::copy_to_pool(context_.pool, std::move(all), deadline.token());
    if (!gathered) co_return Reply{.status = status_of(gathered.error())};
    all = *std::move(gathered);
  }
  data = std::move(all);
  co_return reply;
}

// Appends to `data`.
Task<Status> FileClient::read_piece(Request& request, Reply& reply, mem::BufChain& data, CallContext context) {
  const auto [offset, length] = std::get<op::BeginRead>(request.operation);
  const auto begin = static_cast<uint32_t>(offset % engine::kChunkBytes);
  for (Id128 missing;;) {
    co_await ask(request, reply, context);
    if (!reply.ok() || offset >= reply.file.after->size || length == 0) co_return reply.status;
    const ChunkPlan& plan = reply.chunk;
    Result<mem::BufChain> found;
    if (plan.step == ChunkPlan::Step::access) {
      found = co_await context_.client.chunk_read(plan.id, begin, std::min(length, plan.length - begin), context);
      if (is_lost_grant(found.code())) continue;
      // The chunk has been replaced and deleted since, unless the leader names it again.
      if (found.code() == Errc::not_found && std::exchange(missing, plan.id) != plan.id) continue;
      if (found.code() == Errc::not_found) context_.client.note_lost_data();
    } else if (!reply.data.empty()) {
      found = co_await context_.pool.alloc_chain(reply.data.size(), mem::Purpose::client, context.cancel);
      if (found) mem::copy_payload(context_.pool.copied(), *found, std::as_bytes(std::span(reply.data)));
    }
    if (!found) co_return status_of(found.error());
    const size_t end = data.size() + std::min<uint64_t>(length, reply.file.after->size - offset);
    data.append(*std::move(found));
    const Result<void> filled = fill_with_zeroes(data, end);
    co_return filled ? Status::ok : status_of(filled.error());
  }
}

// All holes share one buffer, since nobody changes what has been read.
Result<void> FileClient::fill_with_zeroes(mem::BufChain& data, size_t size) {
  if (data.size() < size && !zeroes_) {
    TRY(zeroes_, context_.pool.try_alloc(engine::kUnitBytes, mem::Purpose::internal));
    std::memset(zeroes_.writable(), 0, zeroes_.size());
  }
  while (data.size() < size) data.append(zeroes_.slice(0, std::min(zeroes_.size(), size - data.size())));
  return {};
}

}  // namespace cairn::file
