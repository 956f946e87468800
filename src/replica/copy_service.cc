#include "replica/copy_service.h"

#include <algorithm>
#include <utility>

#include "base/sha256.h"
#include "kv/batch.h"
#include "replica/group_copy.h"
#include "replica/kv_frames.h"
#include "replica/methods.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

constexpr Duration kCopierTime = seconds(10);
// A leader that hasn't applied everything after that time can't, for want of a majority.
constexpr Duration kCopyPatience = seconds(2);
constexpr Duration kKeepTime = seconds(10);
constexpr size_t kWatchedKeyBytes = size_t{4} << 20;
constexpr srpc::MethodOptions kFew{.max_concurrent = 64, .max_data = 0};

raft::Index applied_by(const RaftLog& log) { return log.state().of_group(log.applied_index()); }

}  // namespace

void CopyService::register_with(srpc::Server& server) {
  server.register_method<methods::CopyList>(*this, &CopyService::list, kFew);
  server.register_method<methods::CopyWatch>(*this, &CopyService::watch, kFew);
  server.register_method<methods::CopyChanges>(*this, &CopyService::changes, kFew);
  server.register_method<methods::CopyHold>(*this, &CopyService::hold, kFew);
  server.register_method<methods::CopyKeys>(
      *this, &CopyService::keys, {.max_concurrent = 64, .max_data = 0, .max_tail = 2 * (methods::kMaxKeyBytes + 1)});
}

Result<Group*> CopyService::leading(Le32 group, Le64 term, raft::Index seen) {
  Group* found = host_.own(engine::GroupId(group));
  if (found == nullptr || found->raft() == nullptr || found->raft()->raft().role() != raft::Role::leader) {
    return Error(Errc::unavailable, "this replica does not lead the group");
  }
  RaftLog& log = *found->raft();
  if (log.term().value != term || !log.health()) return Error(Errc::unavailable, "the term of the copy has ended");
  const bool is_new = log.now() < log.raft().leading_since() + kCopyPatience;
  if (applied_by(log) < seen) log.know_committed(seen);
  if (applied_by(log) < seen || (is_new && !log.raft().has_applied_all())) {
    return Error(Errc::busy, "the new leader hasn't applied everything yet");
  }
  return found;
}

Result<CopyService::Copier*> CopyService::copier(srpc::CallContext& context, engine::GroupId group) {
  const Time now = context.loop.now();
  const auto found = copiers_.find(group);
  if (found == copiers_.end() || found->second.client != context.client_id) {
    return Error(Errc::condition_failed, "the keys of the group aren't watched for this caller");
  }
  found->second.heard = now;
  return &found->second;
}

CopyService::Reply<methods::CopyList> CopyService::list(srpc::CallContext& context,
                                                        Request<methods::CopyList> request) {
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
  srpc::Message<methods::CopyListReply> reply;
  reply.meta.applied = applied_by(*group->raft()).value;
  const engine::Index since = group->raft()->state().changed_after(raft::Index(request.meta.since));
  if (request.meta.count_bytes != 0) {
    reply.meta.bytes = co_await group->bytes_to_copy(request.meta.after, since);
    CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
    reply.meta.applied = applied_by(*group->raft()).value;
  }
  CopySource source(host_, engine::GroupId(request.meta.group), context.cancel);
  CO_TRY(const ChunkList list, co_await source.list(request.meta.after, since));
  CO_TRY(leading(request.meta.group, request.meta.term, {}));
  std::string frames;
  for (const ListedChunk& chunk : list.chunks) {
    methods::ListedFrame frame;
    frame.chunk = chunk.id;
    frame.size = chunk.size;
    frame.changed = chunk.last_change > since ? 1 : 0;
    frame.parent = chunk.parent;
    frames.append(reinterpret_cast<const char*>(&frame), sizeof frame);
  }
  reply.meta.until = list.until;
  reply.meta.count = static_cast<uint32_t>(list.chunks.size());
  reply.meta.more = list.more ? 1 : 0;
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, frames, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyWatch> CopyService::watch(srpc::CallContext& context,
                                                          Request<methods::CopyWatch> request) {
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
  const Time now = context.loop.now();
  const auto found = copiers_.find(group->id());
  const bool taken = found != copiers_.end() && found->second.client != context.client_id;
  if (taken && found->second.heard + kCopierTime > now) {
    co_return Error(Errc::busy, "another replica copies the group's keys now");
  }
  copiers_.erase(group->id());
  if (request.meta.on == 0) {
    group->thaw();
    co_return srpc::Message<srpc::None>{};
  }
  copiers_.emplace(group->id(), Copier{.client = context.client_id, .heard = now, .changed = {}});
  co_await group->watch_keys(kWatchedKeyBytes);
  co_return srpc::Message<srpc::None>{};
}

CopyService::Reply<methods::CopyChanges> CopyService::changes(srpc::CallContext& context,
                                                              Request<methods::CopyChanges> request) {
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, {}));
  const engine::GroupId id = group->id();
  CO_TRY(Copier * copier, this->copier(context, id));
  srpc::Message<methods::CopyChangesReply> reply;
  if (copier->changed.empty()) {
    auto changed = group->take_changed_keys();
    if (!changed) {
      reply.meta.forgotten = 1;
      co_return reply;
    }
    copier->changed = *std::move(changed);
  }
  std::vector<kv::Mutation> batch;
  for (size_t bytes = 0; bytes < kCopyBatchBytes && !copier->changed.empty();) {
    std::string key = copier->changed.extract(copier->changed.begin()).value();
    auto value = co_await group->copy_key(key, context.cancel);
    if (!value) co_return std::move(value).error();
    CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
    CO_TRY(copier, this->copier(context, id));
    bytes += key.size() + (*value ? (*value)->size() : 0) + sizeof(kv::MutationHeader);
    batch.push_back({.key = std::move(key), .value = *std::move(value)});
  }
  reply.meta.more = copier->changed.empty() ? 0 : 1;
  if (batch.empty()) co_return reply;
  CO_TRY(const std::string bytes, kv::encode_batch(batch));
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, bytes, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyKeys> CopyService::keys(srpc::CallContext& context,
                                                        Request<methods::CopyKeys> request) {
  if (request.meta.begin_bytes > request.tail.size()) co_return Error(Errc::invalid_argument, "the range's begin");
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, {}));
  CO_TRY(copier(context, group->id()));
  srpc::Message<methods::CopyKeysReply> reply;
  kv::ScanOptions range{.begin = request.tail.substr(0, request.meta.begin_bytes),
                        .end = request.tail.substr(request.meta.begin_bytes),
                        .max_items = SIZE_MAX,
                        .max_bytes = methods::kPageOfKeyBytes};
  CO_TRY(const kv::ScanResult page, co_await group->copy_keys(std::move(range), context.cancel));
  CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
  reply.meta.applied = applied_by(*group->raft()).value;
  const std::string items = encode_items(page);
  reply.meta.more = page.more ? 1 : 0;
  if (!page.more && sha256(items) == request.meta.digest) {
    reply.meta.same = 1;
    co_return reply;
  }
  reply.meta.count = static_cast<uint32_t>(page.items.size());
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, items, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyHold> CopyService::hold(srpc::CallContext& /*context*/,
                                                        Request<methods::CopyHold> request) {
  const raft::Index seen(request.meta.seen);
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, seen));
  srpc::Message<methods::CopyHoldReply> reply;
  if (request.meta.milliseconds == 0) {
    // A new leader makes those of the one before it.
    const bool none = group->raft()->last_clone() <= raft::Index(request.meta.since);
    reply.meta.held = group->release_clones() && none ? 1 : 0;
  } else {
    co_await group->hold_clones(milliseconds(std::min<uint32_t>(request.meta.milliseconds, 30'000)));
    CO_TRY(group, leading(request.meta.group, request.meta.term, seen));
    reply.meta.held = 1;
  }
  RaftLog& log = *group->raft();
  const raft::Index applied = applied_by(log);
  const auto term = log.raft().log().term_at(applied);
  if (!term) co_return Error(Errc::busy, "the log is being changed");
  // The replica will need what comes after this, also for a while after the end.
  log.keep_entries(kKeepTime);
  reply.meta.index = applied.value;
  reply.meta.term = term->value;
  reply.tail = log.state().members.encode();
  co_return reply;
}

}  // namespace cairn::replica
