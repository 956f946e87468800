#include "replica/peers/append_sender.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "base/log.h"
#include "reactor/turn.h"
#include "replica/peers/entry_frames.h"

namespace cairn::replica {
namespace {

constexpr Duration kAppendTime = seconds(3);
constexpr Duration kFollowerStateLifetime = milliseconds(150);

methods::RaftAppendRequest append_frame(engine::GroupId group, raft::MemberId to, const raft::Append& request) {
  return {.group = group.value,
          .to = to.value,
          .from = request.from.value,
          .entries = static_cast<uint32_t>(request.entries.size()),
          .term = request.term.value,
          .prev = request.prev.value,
          .prev_term = request.prev_term.value,
          .commit = request.commit.value,
          .settled = request.settled.value};
}

}  // namespace

Task<Result<AppendSender::Response>> AppendSender::send(raft::MemberId to, const raft::Append* request,
                                                        raft::Index* unreadable, CancelToken cancel) {
  Peers& peers = context_.peers;
  uint64_t bytes = 0;
  for (const raft::EntryInfo& entry : request->entries) bytes += entry.bytes;
  bytes = std::min(bytes, peers.full_credit());
  CO_TRY(Semaphore * credit, peers.send_credit(context_.group, to));
  if (awaiting_credit_ > 0 || !credit->try_take(bytes)) CO_TRY(co_await wait_for_credit(credit, bytes, cancel));
  const Turn taken(*credit, bytes);
  if (stopped_) co_return Error(Errc::closed);
  if (!is_in_memory(*request)) CO_TRY(co_await load_payloads(request, unreadable, cancel));

  EntryPacker packer;
  packer.reserve(request->entries.size());
  for (raft::Index index = request->prev + 1; index <= request->last(); ++index) packer.add(context_.window.at(index));
  srpc::Message<methods::RaftAppendRequest> message{.meta = append_frame(context_.group, to, *request)};
  CO_TRY(co_await packer.finish(&message.tail, &message.data, &peers.pool(), cancel));
  CO_TRY(srpc::Channel * channel, peers.channel_to(context_.group, to));
  CO_TRY(const auto reply, co_await channel->call<methods::RaftAppend>(
                               std::move(message), {.deadline = context_.loop.now() + kAppendTime, .cancel = cancel}));
  if (const auto state = static_cast<ClientState>(reply.meta.clients); stricter(state, clients()) == state) {
    clients_ = state;
    clients_until_ = context_.loop.now() + kFollowerStateLifetime;
  }
  co_return Response{.reply = {.term = raft::Term(reply.meta.term),
                               .taken = reply.meta.taken != 0,
                               .last = raft::Index(reply.meta.last)},
                     .report = {.history_gap = {}, .room = reply.meta.room}};
}

Task<Result<void>> AppendSender::wait_for_credit(Semaphore* credit, uint64_t bytes, CancelToken cancel) {
  // An earlier append may have got its credit and not run yet. If this one passed it, the follower would refuse it.
  ++awaiting_credit_;
  co_await context_.loop.yield();
  Result<void> taken = co_await credit->take(bytes, cancel);
  --awaiting_credit_;
  co_return taken;
}

const KeptEntry* AppendSender::find(const raft::Append& request, raft::Index index) const {
  if (!context_.window.has(index)) return nullptr;
  const KeptEntry& kept = context_.window.at(index);
  return kept.entry.term.value == request.entries[index - request.prev - 1].term.value ? &kept : nullptr;
}

bool AppendSender::is_in_memory(const raft::Append& request) const {
  for (raft::Index index = request.prev + 1; index <= request.last(); ++index) {
    const KeptEntry* kept = find(request, index);
    if (kept == nullptr || kept->on_device) return false;
  }
  return true;
}

// After a restart, or when memory was short, payload is on the device alone.
Task<Result<void>> AppendSender::load_payloads(const raft::Append* request, raft::Index* unreadable,
                                               CancelToken cancel) {
  // Held here until all are there: while memory is short, the window loses each during the read of the next.
  std::vector<mem::BufChain> payloads;
  for (raft::Index index = request->prev + 1; index <= request->last(); ++index) {
    const KeptEntry* kept = find(*request, index);
    if (kept == nullptr) co_return Error(Errc::not_found);
    payloads.push_back(kept->pages);
    if (!kept->on_device) continue;
    auto payload = co_await context_.shard.read_payload(context_.group, kept->entry.index, cancel);
    if (payload.code() == Errc::corrupt || payload.code() == Errc::io_error) {
      *unreadable = index;
      if (const auto suppressed = read_failures_.open(context_.loop.now())) {
        LOG(warn, "group {}: the leader can't read entry {} for a follower: {}{}", context_.group.value, index.value,
            payload.error().message(), *suppressed);
      }
    }
    CO_TRY(payloads.back(), std::move(payload));
  }
  for (raft::Index index = request->prev + 1; index <= request->last(); ++index) {
    if (find(*request, index) == nullptr) co_return Error(Errc::not_found);
    context_.window.fill(index, std::move(payloads[index - request->prev - 1]));
  }
  co_return Result<void>{};
}

}  // namespace cairn::replica
