// One call of SrpcClient with its retries. For the client's own sources.
#pragma once

#include <algorithm>
#include <type_traits>
#include <utility>

#include "base/reason.h"
#include "client/backlogs.h"
#include "client/losses.h"
#include "client/srpc_client.h"
#include "control/placement.h"
#include "engine/overload.h"

namespace cairn::client {

// Nothing has happened, and later it may.
constexpr bool is_refused(Errc code) {
  return code == Errc::busy || code == Errc::unavailable || code == Errc::stale_epoch;
}

// See CallContext::retry_until.
inline bool is_left_to_caller(const Error& refusal, const CallContext& context, Time retry_at) {
  return context.retry_until != Time::never() && (retry_at >= context.retry_until || engine::is_overload(refusal));
}

// Such a call follows its chunk when a split gives that to another group.
template <typename M, typename... Of>
inline constexpr bool kIsAnyOf = (std::is_same_v<M, Of> || ...);
template <typename M>
inline constexpr bool kIsChunkMethod =
    kIsAnyOf<M, replica::methods::ChunkWrite, replica::methods::ChunkRead, replica::methods::ChunkDelete,
             replica::methods::ChunkUpdate, replica::methods::ChunkCompareAndWrite, replica::methods::ChunkZero,
             replica::methods::ChunkDiscard, replica::methods::ChunkClone, replica::methods::ChunkCloneRange,
             replica::methods::ChunkChange, replica::methods::ChunkReadIndex, replica::methods::ChunkUnits>;

// Whether a failed call is tried again, and when.
class SrpcClient::Retry {
 public:
  Retry(Loop& loop, Repeat repeat, uint32_t lost_tries) : loop_(loop), repeat_(repeat), lost_left_(lost_tries - 1) {}

  bool wanted(Errc code, bool replicated) {
    if (is_refused(code)) return true;
    if (code != Errc::closed || repeat_ == Repeat::when_refused) return false;
    if (replicated) return repeat_ == Repeat::always;
    if (lost_left_ == 0) return false;
    --lost_left_;
    return true;
  }
  // Half of it is chance, so that those who were refused together don't come back together.
  Duration pause(Duration server_asks, bool has_news, bool lacks_leader) {
    if (lacks_leader) leaderless_since_ = std::min(leaderless_since_, loop_.now());
    if (has_news && at_once_left_ > 0) {
      --at_once_left_;
      return {};
    }
    const bool hurries = lacks_leader && Routes::expects_successor(loop_.now() - leaderless_since_);
    const Duration base = std::max(server_asks, hurries ? std::min(pause_, milliseconds(20)) : pause_);
    pause_ = std::min(pause_ * 2, milliseconds(100));
    return nanoseconds(base.ns / 2 + static_cast<int64_t>(loop_.rng().below(static_cast<uint64_t>(base.ns / 2) + 1)));
  }

 private:
  Loop& loop_;
  Repeat repeat_;
  uint32_t lost_left_;
  uint32_t at_once_left_ = 4;
  Duration pause_ = milliseconds(1);
  Time leaderless_since_ = Time::never();
};

template <srpc::Method M>
SrpcClient::Reply<M> SrpcClient::call(engine::GroupId group, Request<M>* request, Repeat repeat, CallContext context,
                                      size_t reply_bytes, [[maybe_unused]] Routes::OpenWrite* write) {
  constexpr bool kTagged = requires { request->meta.tag; };
  Time deadline = deadline_of(context);
  Retry retry(context_.loop, repeat, options_.lost_tries);
  // Whoever waits while the client is closed mustn't go on when it is open again.
  const uint64_t life = life_;
  const uint64_t lost = lost_chunks(group);
  for (;;) {
    if (life != life_) co_return Error(Errc::closed, "the client was closed during the call");
    if constexpr (kIsChunkMethod<M>) {
      group = map_.group_of_chunk(request->meta.chunk);
      if (write != nullptr) write->move_to(group);
      if (write != nullptr && has_lost_data_since(*this, request->meta.chunk, write->first_epoch()) &&
          control::VersionedChunk::is(request->meta.chunk)) {
        co_return Error(Errc::busy, "the group has lost writes: send this one again");
      }
    }
    request->meta.group = group.value;
    const bool replicated = is_replicated(group);
    if (replicated && write == nullptr && repeat != Repeat::always) co_return Error(Errc::stale_epoch);
    CO_TRY(Routes::Target target, routes_.target(group));
    // Taken before it is asked for: the answer of a server that had to wait for our memory would hold up all answers
    // behind it, and with them those who wait for them and hold that memory.
    mem::BufChain memory;
    if (reply_bytes > 0 && !target.channel->by_reference()) {
      CO_TRY(memory, co_await reply_memory(reply_bytes, &deadline, context));
      if (life != life_) co_return Error(Errc::closed, "the client was closed during the call");
      CO_TRY(target, routes_.target(group));  // after the wait: it may be another now
      if constexpr (kIsChunkMethod<M>) {
        if (map_.group_of_chunk(request->meta.chunk) != group) continue;
      }
    }
    srpc::ErrorDetail detail;
    Result<srpc::Message<typename M::Reply>> reply;
    if (replicated && !target.channel->connected()) {
      Result<void> connected = co_await connect(target.channel, deadline, context.cancel);
      // The group may have another leader after the wait.
      if (connected && context_.loop.now() >= context.retry_until)
        co_return Error(Errc::unavailable, "the leader was not reached in time");
      if (connected) continue;
      reply = std::move(connected).error();
    } else {
      std::optional<Routes::Flight> flight;
      if (replicated) flight.emplace(routes_, group, target, context.cancel);
      if constexpr (kTagged) {
        if (write != nullptr) request->meta.tag = replica::methods::TagFrame::of(write->next_attempt(target.leader));
      }
      const Time sent = context_.loop.now();
      uint32_t load = 0;
      // A copy holds payload by reference and costs little; it is what a second try sends.
      reply =
          co_await target.channel->call<M>(Request<M>(*request), {.deadline = deadline,
                                                                  .cancel = flight ? flight->token() : context.cancel,
                                                                  .map_epoch = map_.epoch,
                                                                  .reply_memory = std::move(memory),
                                                                  .trace = context.trace,
                                                                  .detail = &detail,
                                                                  .load = context.background ? &load : nullptr});
      if (reply && context.background) note_source_load(load);
      if (kIsChunkMethod<M> && reply && context_.loop.now() - sent >= Backlogs::kSlowCall)
        note_overload(place_of(group, target));
      if (reply) co_return reply;
    }
    if (reply.code() == Errc::timed_out && !context.cancel.cancelled() && has_backlog_at(place_of(group, target))) {
      if (reply.reason() == Reason::no_credits) {
        reply = Error(Errc::busy, Reason::queue_full, reply.error().message());
      } else if (renewed(deadline, context) > deadline) {
        // As after a lost connection, write_once() asks for the outcome.
        if (write != nullptr) co_return Error(Errc::closed, reply.error().message());
        deadline = renewed(deadline, context);
        if (repeat == Repeat::always) continue;
      }
    }
    const bool has_news = note_failure(group, target, reply.error(), detail);
    if (!retry.wanted(reply.code(), replicated)) co_return reply;
    // Whoever writes must look anew at what is lost, or the rest of a chunk would read as zeroes.
    if (lost_chunks(group) != lost && repeat == Repeat::when_refused) co_return Error(Errc::busy, "chunks were lost");
    if (reply.code() == Errc::busy) deadline = renewed(deadline, context);
    const Duration pause = retry.pause(detail.retry_after, has_news, replicated && reply.code() == Errc::unavailable);
    // What the server said is worth more than that there was no time to ask again.
    if (context_.loop.now() + pause >= deadline || closing_) co_return reply;
    if (is_left_to_caller(reply.error(), context, context_.loop.now() + pause)) co_return reply;
    metrics_.retries.add();
    if (pause.ns > 0) CO_TRY(co_await context_.loop.sleep(pause, context.cancel));
    // As it was: nothing is under way.
    if (closing_ || life != life_) co_return reply;
    // Sending it again would tell the leader that its host still waits for it (replica/late_writes.h).
    if (reply.code() == Errc::busy && context.abandoned.cancelled()) co_return reply;
  }
}

template <srpc::Method M>
SrpcClient::Reply<M> SrpcClient::call_place(control::ReplicaEntry place, Request<M> request, CallContext context,
                                            size_t reply_bytes) {
  Time deadline = deadline_of(context);
  CO_TRY(srpc::Channel * channel, channel_at(place));
  if (!channel->connected()) {
    Result<void> connected = co_await connect(channel, deadline, context.cancel);
    if (connected.code() == Errc::unavailable) co_return Error(Errc::closed, connected.error().message());
    CO_TRY(std::move(connected));
    CO_TRY(channel, channel_at(place));
  }
  mem::BufChain memory;
  if (reply_bytes > 0 && !channel->by_reference()) {
    auto taken = co_await reply_memory(reply_bytes, &deadline, context);
    // Not timed_out, which would be held against the place.
    if (!taken) co_return Error(Errc::busy, "there is no memory for the response");
    memory = *std::move(taken);
    CO_TRY(channel, channel_at(place));
  }
  srpc::ErrorDetail detail;
  const Time sent = context_.loop.now();
  uint32_t load = 0;
  const bool is_transfer = reply_bytes > 0 || !request.data.empty();
  auto reply = co_await channel->call<M>(std::move(request), {.deadline = deadline,
                                                              .cancel = context.cancel,
                                                              .map_epoch = map_.epoch,
                                                              .reply_memory = std::move(memory),
                                                              .trace = context.trace,
                                                              .detail = &detail,
                                                              .load = context.background ? &load : nullptr});
  if (reply && context.background) note_source_load(load);
  const bool has_waited = is_transfer && context_.loop.now() - sent >= Backlogs::kSlowCall;
  if (reply ? has_waited : engine::is_overload(reply.error())) note_overload(place);
  if (reply.code() == Errc::stale_epoch) take_map(detail.data, channel);
  co_return reply;
}

}  // namespace cairn::client
