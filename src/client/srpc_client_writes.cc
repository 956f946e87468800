// The calls of SrpcClient that change something, and how each takes effect once in a replicated group.
#include <algorithm>
#include <array>
#include <utility>

#include "client/srpc_client.h"
#include "client/srpc_client_call.h"
#include "engine/geometry.h"
#include "engine/overload.h"
#include "mem/checksums.h"
#include "reactor/backoff.h"
#include "replica/full_shards.h"
#include "replica/kv_frames.h"
#include "replica/member_tail.h"
#include "replica/small_or_data.h"
#include "replica/solo_log.h"

namespace cairn::client {

namespace methods = replica::methods;
using replica::WriteOutcome;

namespace {

// A follower learns of a new term's first entry with the next heartbeat.
constexpr Duration kAskOthersTime = seconds(1);
constexpr Duration kAskOthersPause = milliseconds(50);

}  // namespace

template <srpc::Method M>
Task<Result<void>> SrpcClient::write_once(engine::GroupId group, Request<M> request, CallContext context,
                                          Routes::OpenWrite* write, std::optional<Error> attempted) {
  // Overload may have kept an earlier part of the caller's request beyond its timeout.
  context.deadline = renewed(context.deadline, context);
  context.time_out_unless_overloaded(deadline_of(context));
  const uint64_t life = life_;
  for (;; attempted.reset()) {
    if (!attempted) {
      auto reply = co_await call<M>(group, &request, Repeat::when_refused, context, 0, write);
      if (reply) co_return Result<void>{};
      attempted = std::move(reply).error();
    }
    // The other errors are the leader's verdict, or the end of the caller's time.
    if (attempted->code() != Errc::closed || closing_ || life != life_) co_return *std::move(attempted);
    context.deadline = renewed(context.deadline, context);
    // No leader takes an attempt that was made before the term was known, nor an elected one without its floor.
    const replica::WriteTag& tag = write->tag();
    const bool may_be_taken = tag.floor != raft::Index() || tag.term.value == replica::SoloLog::kTerm.value;
    Result<WriteOutcome> outcome = WriteOutcome::dead;
    const bool blind = options_.bug == raft::PlantedBug::retry_without_resolving;
    if (may_be_taken && !blind) outcome = co_await resolve(write->group(), tag, context);
    const bool known = outcome && *outcome != WriteOutcome::unknown;
    (known ? metrics_.resolved : metrics_.unresolved).add();
    if (!outcome) co_return std::move(outcome).error();
    if (!known) co_return std::move(*attempted).with_context("no replica knows whether the write was applied");
    if (*outcome == WriteOutcome::applied) co_return Result<void>{};
    if (life != life_) co_return *std::move(attempted);
    if (context_.loop.now() >= context.retry_until)
      co_return Error(Errc::unavailable, "the write was not applied in time");
    metrics_.retries.add();
    // Paces a leader that answers closed again and again without having failed.
    CO_TRY(co_await context_.loop.sleep(milliseconds(1), context.cancel));
  }
}

// Its errors all leave the outcome open.
Task<Result<WriteOutcome>> SrpcClient::resolve(engine::GroupId group, replica::WriteTag tag, CallContext context) {
  srpc::Message<methods::WriteOutcomeRequest> request{.meta = {.group = {}, .tag = methods::TagFrame::of(tag)}};
  const auto reply = co_await call<methods::WriteOutcomeMethod>(group, &request, Repeat::always, context);
  if (!reply) {
    const Errc code = outcome_unknown(reply.code()) ? reply.code() : closing_ ? Errc::closed : Errc::timed_out;
    co_return Error(code, "the outcome of the write is unknown: " + reply.error().to_string());
  }
  const WriteOutcome outcome = reply->meta.outcome;
  if (outcome == WriteOutcome::applied || outcome == WriteOutcome::dead) co_return outcome;
  co_return co_await ask_each_replica(group, tag, context);
}

// A replica that was restarted has forgotten what the others may remember.
Task<WriteOutcome> SrpcClient::ask_each_replica(engine::GroupId group, replica::WriteTag tag, CallContext context) {
  const Time until = std::min(context.deadline, context_.loop.now() + kAskOthersTime);
  const uint64_t life = life_;
  std::vector<uint32_t> members = map_.find_group(group)->members;
  Backoff backoff(context_.loop, {kAskOthersPause}, until, context.cancel);
  do {
    for (const uint32_t member : std::exchange(members, {})) {
      const auto channel = routes_.channel_to(group, raft::MemberId(member));
      if (!channel || life != life_) continue;
      members.push_back(member);
      if (!(*channel)->connected()) continue;
      srpc::Message<methods::WriteOutcomeRequest> request{
          .meta = {.group = group.value, .tag = methods::TagFrame::of(tag)},
          .tail = replica::member_tail(map_, group, member)};
      const Time deadline = std::min(until, context_.loop.now() + kAskOthersTime / 4);
      const auto reply = co_await (*channel)->call<methods::WriteOutcomeMethod>(
          std::move(request), {.deadline = deadline, .cancel = context.cancel});
      if (!reply) continue;
      const WriteOutcome outcome = reply->meta.outcome;
      if (outcome == WriteOutcome::applied || outcome == WriteOutcome::dead) co_return outcome;
      members.pop_back();
    }
  } while (!members.empty() && co_await backoff.wait());
  co_return WriteOutcome::unknown;
}

template <srpc::Method M>
Task<Result<void>> SrpcClient::change_chunk(Request<M> request, Change change, Repeat repeat, CallContext context) {
  const engine::GroupId group = group_of_chunk(change.chunk);
  if (!is_replicated(group)) {
    auto reply = co_await call<M>(group, &request, repeat, context);
    if (reply) co_return Result<void>{};
    if (!has_become_replicated(reply.code(), request.meta.chunk)) co_return std::move(reply).error();
  }
  Routes::OpenWrite write(routes_, group);
  co_return co_await write_once<methods::ChunkChange>(group, {.meta = change, .data = std::move(request.data)}, context,
                                                      &write, std::nullopt);
}

Task<Result<void>> SrpcClient::chunk_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                           CallContext context) {
  // They stay with it to the disk.
  mem::note_checksums(data);
  const engine::GroupId group = group_of_chunk(chunk);
  Routes::OpenWrite write(routes_, group);
  std::optional<Error> attempted;
  replica::Group* own = own_group_of(chunk, context);
  if (own != nullptr &&
      context_.own_groups->late_writes().admit_at_once(
          {routes_.client_id(), chunk, offset, static_cast<uint32_t>(data.size())}, context_.loop.now())) {
    const bool tagged = own->raft() != nullptr;
    if (tagged) {
      context.time_out_unless_overloaded(deadline_of(context));
      (void)write.next_attempt(own->leader_hint());
    }
    OwnCall call(*this, *own, context);
    auto written = co_await own->chunk_write(chunk, offset, data, {call.token(), write.tag()});
    // Only the leader's service knows whether a move will make room, so the write is repeated there.
    if (written.code() == Errc::no_space && replica::may_wait_for_room(map_, chunk))
      written = Error(Errc::busy, "the shard is full: try again");
    if (written || (!tagged && !is_refused(written.code()))) co_return written;
    if (engine::is_overload(written.error()) && !closing_) note_overload(leader_place(chunk));
    if (is_refused(written.code()) && is_left_to_caller(written.error(), context, context_.loop.now()))
      co_return written;
    if (!is_refused(written.code())) attempted = std::move(written).error();
  }
  if (!attempted) metrics_.other_chunks.add();
  if (!attempted && !is_replicated(group)) {
    srpc::Message<methods::ChunkWriteRequest> request{.meta = {.group = {}, .chunk = chunk, .offset = offset},
                                                      .data = std::move(data)};
    auto reply = co_await call<methods::ChunkWrite>(group, &request, Repeat::when_refused, context);
    if (reply) co_return Result<void>{};
    if (!has_become_replicated(reply.code(), request.meta.chunk)) co_return std::move(reply).error();
    data = std::move(request.data);
  }
  const Change change{.kind = Change::Kind::write, .chunk = chunk, .offset = offset};
  co_return co_await write_once<methods::ChunkChange>(group, {.meta = change, .data = std::move(data)}, context, &write,
                                                      std::move(attempted));
}

Task<Result<void>> SrpcClient::chunk_update(engine::ChunkId chunk, uint32_t offset, mem::BufChain data,
                                            CallContext context) {
  return change_chunk<methods::ChunkUpdate>(
      {.meta = {.group = {}, .chunk = chunk, .offset = offset}, .data = std::move(data)},
      {.kind = Change::Kind::update, .chunk = chunk, .offset = offset}, Repeat::when_refused, context);
}

Task<Result<void>> SrpcClient::chunk_compare_and_write(engine::ChunkId chunk, uint32_t offset, mem::BufChain expected,
                                                       mem::BufChain data, CallContext context) {
  expected.append(std::move(data));
  return change_chunk<methods::ChunkCompareAndWrite>(
      {.meta = {.group = {}, .chunk = chunk, .offset = offset}, .data = std::move(expected)},
      {.kind = Change::Kind::compare_and_write, .chunk = chunk, .offset = offset}, Repeat::when_refused, context);
}

Task<Result<void>> SrpcClient::chunk_zero(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  const engine::GroupId group = group_of_chunk(chunk);
  const bool valid = range.length > 0 && uint64_t{range.offset} + range.length <= engine::kChunkBytes;
  if (!is_replicated(group)) {
    srpc::Message<methods::ChunkReadRequest> request{
        .meta = {.group = {}, .chunk = chunk, .offset = range.offset, .length = range.length}};
    auto reply = co_await call<methods::ChunkZero>(group, &request, Repeat::when_refused, context);
    if (reply) co_return Result<void>{};
    if (!has_become_replicated(reply.code(), request.meta.chunk)) co_return std::move(reply).error();
  }
  if (!valid) co_return Error(Errc::invalid_argument, "the range is empty, or goes beyond 4 MiB");
  // An attempt must be one log entry, or it could be applied in part.
  const auto first = std::min(range.end(), static_cast<uint32_t>(engine::round_up(range.offset, engine::kPageBytes)));
  const std::array bounds{range.offset, first, std::max(first, range.end() / engine::kPageBytes * engine::kPageBytes),
                          range.end()};
  context.time_out_unless_overloaded(deadline_of(context));
  for (size_t i = 0; i + 1 < bounds.size(); ++i) {
    if (bounds[i] == bounds[i + 1]) continue;
    const Change change{
        .kind = Change::Kind::zero, .chunk = chunk, .offset = bounds[i], .length = bounds[i + 1] - bounds[i]};
    Routes::OpenWrite write(routes_, group);
    CO_TRY(co_await write_once<methods::ChunkChange>(group, {.meta = change}, context, &write, std::nullopt));
  }
  co_return Result<void>{};
}

Task<Result<void>> SrpcClient::chunk_discard(engine::ChunkId chunk, engine::Extent range, CallContext context) {
  return change_chunk<methods::ChunkDiscard>(
      {.meta = {.group = {}, .chunk = chunk, .offset = range.offset, .length = range.length}},
      {.kind = Change::Kind::discard, .chunk = chunk, .offset = range.offset, .length = range.length},
      Repeat::when_refused, context);
}

// Repeated at will: the second time the chunk is there, which callers take for done.
Task<Result<void>> SrpcClient::chunk_clone(engine::ChunkId source, engine::ChunkId chunk, CallContext context) {
  return change_chunk<methods::ChunkClone>({.meta = {.group = {}, .source = source, .chunk = chunk}},
                                           {.kind = Change::Kind::clone, .chunk = chunk, .source = source},
                                           Repeat::if_single, context);
}

Task<Result<void>> SrpcClient::chunk_clone_range(engine::ChunkId source, engine::ChunkId chunk, engine::Extent range,
                                                 CallContext context) {
  return change_chunk<methods::ChunkCloneRange>(
      {.meta = {.group = {}, .source = source, .chunk = chunk, .offset = range.offset, .length = range.length}},
      {.kind = Change::Kind::clone_range,
       .chunk = chunk,
       .source = source,
       .offset = range.offset,
       .length = range.length},
      Repeat::when_refused, context);
}

Task<Result<void>> SrpcClient::chunk_delete(engine::ChunkId chunk, CallContext context) {
  return change_chunk<methods::ChunkDelete>({.meta = {.group = {}, .chunk = chunk}},
                                            {.kind = Change::Kind::remove, .chunk = chunk}, Repeat::if_single, context);
}

Task<Result<void>> SrpcClient::kv_batch(engine::GroupId group, kv::Batch batch, mem::Purpose purpose,
                                        CallContext context) {
  CO_TRY(std::string bytes, replica::encode_batch_frames(batch));
  srpc::Message<methods::KvBatchRequest> request;
  request.meta.conditions = static_cast<uint32_t>(batch.conditions.size());
  request.meta.mutations = static_cast<uint32_t>(batch.mutations.size());
  request.meta.purpose = purpose == mem::Purpose::client ? 0 : 1;
  request.meta.brings_data = batch.brings_data ? 1 : 0;
  CO_TRY(co_await replica::put_small_or_data(&request, &context_.pool, std::move(bytes), purpose, context.cancel));
  if (!is_replicated(group)) {
    auto reply = co_await call<methods::KvBatch>(group, &request, Repeat::when_refused, context);
    if (reply) co_return Result<void>{};
    if (reply.code() != Errc::stale_epoch || !is_replicated(group)) co_return std::move(reply).error();
  }
  Routes::OpenWrite write(routes_, group);
  co_return co_await write_once<methods::KvChange>(
      group, {.meta = {request.meta, {}}, .tail = std::move(request.tail), .data = std::move(request.data)}, context,
      &write, std::nullopt);
}

}  // namespace cairn::client
