#include "replica/catch_up/copy_service.h"

#include <algorithm>
#include <utility>

#include "base/sha256.h"
#include "kv/batch.h"
#include "replica/catch_up/change_frames.h"
#include "replica/catch_up/unit_digests.h"
#include "replica/group_copy.h"
#include "replica/kv_frames.h"
#include "replica/methods.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

// A leader that hasn't applied everything after that time can't, for want of a majority.
constexpr Duration kCopyPatience = seconds(2);
constexpr Duration kKeepTime = seconds(10);
// See ChangeLog::Batch::cost.
constexpr uint64_t kBatchCost = 1024;
constexpr uint64_t kThrottledBatchCost = 256;
constexpr uint64_t kSmallBatchCost = 128;
// A batch whose parents take longer to find is replaced by a short one, so that the call does not time out.
constexpr Duration kParentSearchTime = seconds(3);
constexpr uint64_t kShortBatchCost = 32;
constexpr uint64_t kScanningLag = 64;  // entries
// Written during the last step of a copy: the log must still have it afterwards.
constexpr uint64_t kLastStepBytes = uint64_t{8} << 20;
constexpr srpc::MethodOptions kFew{.max_concurrent = 64, .max_data = 0};
constexpr srpc::MethodOptions kWithKeys{.max_concurrent = 64, .max_data = kv::kMaxBatchBytes};
constexpr srpc::MethodOptions kWithRange{
    .max_concurrent = 64, .max_data = 0, .max_tail = 2 * (methods::kMaxKeyBytes + 1)};

raft::Index applied_by(const RaftLog& log) { return log.state().of_group(log.applied_index()); }

uint64_t estimated_bytes(const Changes& changes) {
  uint64_t bytes = 0;
  for (const ChangedChunk& chunk : changes.chunks) {
    for (const engine::Extent& range : chunk.ranges) bytes += range.length;
  }
  for (const std::string& key : changes.keys) bytes += key.size();
  return bytes;
}

}  // namespace

void CopyService::register_with(srpc::Server& server) {
  server.register_method<methods::CopyList>(*this, &CopyService::list, kFew);
  server.register_method<methods::CopyValues>(*this, &CopyService::values<&Group::copy_key>, kWithKeys);
  server.register_method<methods::CopyDigests>(*this, &CopyService::digests, kFew);
  server.register_method<methods::CopyVersions>(*this, &CopyService::versions, kWithKeys);
  server.register_method<methods::CopyVerify>(*this, &CopyService::verify, kFew);
  server.register_method<methods::CopyDone>(*this, &CopyService::done, kFew);
  server.register_method<methods::CopyChanges>(*this, &CopyService::changes, kFew);
  server.register_method<methods::CopyHold>(*this, &CopyService::hold, kFew);
  server.register_method<methods::CopyKeys>(*this, &CopyService::keys<&Group::copy_keys>, kWithRange);
  server.register_method<methods::SalvageKeys>(*this, &CopyService::keys<&Group::salvage_keys>, kWithRange);
  server.register_method<methods::SalvageValues>(*this, &CopyService::values<&Group::salvage_key>, kWithKeys);
}

Result<Group*> CopyService::leading(Le32 group, Le64 term, raft::Index seen) {
  Group* found = host_.own(engine::GroupId(group));
  if (found == nullptr || found->raft() == nullptr || found->raft()->raft().role() != raft::Role::leader) {
    return Error(Errc::unavailable, "this replica is not the group's leader");
  }
  RaftLog& log = *found->raft();
  if (log.term().value != term || !log.health()) return Error(Errc::unavailable, "the term of the copy has ended");
  const bool is_new = log.now() < log.raft().leading_since() + kCopyPatience;
  if (applied_by(log) < seen) log.know_committed(seen);
  if (applied_by(log) < seen || (is_new && !log.raft().has_applied_all())) {
    return Error(Errc::busy, "the new leader hasn't applied all entries yet");
  }
  if (log.is_in_split()) return Error(Errc::busy, "the group is being split");
  log.note_copier();
  return found;
}

CopyService::Reply<methods::CopyList> CopyService::list(srpc::CallContext& context,
                                                        Request<methods::CopyList> request) {
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
  srpc::Message<methods::CopyListReply> reply;
  reply.meta.applied = applied_by(*group->raft()).value;
  const engine::Index since = group->raft()->state().changed_after(raft::Index(request.meta.since));
  if (request.meta.only_changes != 0 && group->raft()->changes().base().value <= request.meta.since) {
    reply.meta.bytes = group->raft()->changes().bytes_after(raft::Index(request.meta.since));
    co_return reply;
  }
  if (request.meta.only_changes != 0) {
    const raft::Index after(request.meta.since);
    const raft::Index last = group->raft()->changes().last();
    if (const auto first = co_await group->copy_changes(after, last, kBatchCost)) {
      reply.meta.bytes = estimated_bytes(first->changes) / (first->until - after) * (last - after);
      co_return reply;
    }
    CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
  }
  if (request.meta.count_bytes != 0) {
    reply.meta.bytes = co_await group->bytes_to_copy(request.meta.after, since);
    CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
    reply.meta.applied = applied_by(*group->raft()).value;
  }
  CopySource source(host_, engine::GroupId(request.meta.group), context.cancel);
  const uint32_t last_hash = group->raft()->state().members.last_hash;
  CO_TRY(const ChunkList list, co_await source.list(request.meta.after, since));
  CO_TRY(group, leading(request.meta.group, request.meta.term, {}));
  if (group->raft()->state().members.last_hash != last_hash) co_return Error(Errc::busy, "the group was just split");
  std::string frames;
  for (const ListedChunk& chunk : list.chunks) {
    methods::ListedFrame frame;
    frame.chunk = chunk.id;
    frame.size = chunk.size;
    frame.changed = chunk.last_change > since ? 1 : 0;
    frame.parent = chunk.parent;
    frames.append(reinterpret_cast<const char*>(&frame), sizeof frame);
  }
  reply.meta.same_keys = since != engine::Index() && group->last_key_change() <= since ? 1 : 0;
  reply.meta.until = list.until;
  reply.meta.count = static_cast<uint32_t>(list.chunks.size());
  reply.meta.more = list.more ? 1 : 0;
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, frames, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyChanges> CopyService::changes(srpc::CallContext& context,
                                                              Request<methods::CopyChanges> request) {
  const auto& meta = request.meta;
  const raft::Index after(meta.after);
  CO_TRY(Group * group, leading(meta.group, meta.term, std::max(raft::Index(meta.seen), after)));
  const ChangeLog& changes = group->raft()->changes();
  const raft::Index upto = meta.upto == 0 ? changes.last() : raft::Index(meta.upto);
  if (upto < after || upto > changes.last())
    co_return Error(Errc::invalid_argument, "the log does not contain this range");
  srpc::Message<methods::CopyChangesReply> reply;
  reply.meta.applied = changes.last().value;
  ChangeLog::Batch batch{};
  for (uint64_t cost = meta.throttle != 0 ? kThrottledBatchCost : kBatchCost;; cost = kShortBatchCost) {
    auto known = co_await group->copy_changes(after, upto, cost);
    CO_TRY(group, leading(meta.group, meta.term, {}));
    if (!known) co_return reply;
    batch = *std::move(known);
    const Time deadline = context.loop.now() + kParentSearchTime;
    bool is_late = false;
    for (ChangedChunk& chunk : batch.changes.chunks) {
      const auto stat = group->chunk_stat(chunk.id);
      chunk.exists = stat.has_value();
      chunk.size = stat ? stat->size : 0;
      if (chunk.size == 0) chunk.parent = 0;  // An empty chunk is copied whole, where a hint would count as its parent.
      if (!stat || !chunk.whole) continue;
      is_late = cost > kShortBatchCost && context.loop.now() > deadline;
      if (is_late) break;
      chunk.parent = co_await group->find_parent(chunk.id);
      CO_TRY(group, leading(meta.group, meta.term, {}));
    }
    if (!is_late) break;
  }
  const bool near_end =
      meta.scanning != 0 ? upto - batch.until <= kScanningLag : batch.until == upto && batch.cost <= kSmallBatchCost;
  if (meta.throttle != 0) group->raft()->limit_writes(near_end ? UINT64_MAX : (batch.until - after) / 2, UINT64_MAX);
  reply.meta.known = 1;
  reply.meta.until = batch.until.value;
  reply.meta.near_end = near_end ? 1 : 0;
  reply.meta.applied = applied_by(*group->raft()).value;
  const std::string bytes = encode_changes(batch.changes);
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, bytes, mem::Purpose::request, context.cancel));
  co_return reply;
}

template <auto kRead>
CopyService::Reply<methods::CopyValues> CopyService::values(srpc::CallContext& context,
                                                            Request<methods::CopyValues> request) {
  CO_TRY(kv::ScanResult keys, decode_items(metadata_bytes(request.data), request.meta.count));
  request.data.clear();  // nobody waits for memory while holding some of the same purpose
  std::vector<kv::Mutation> batch;
  size_t bytes = 0;
  for (kv::KeyValue& item : keys.items) {
    CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
    auto read = co_await (group->*kRead)(item.key, context.cancel);
    if (read.code() == Errc::corrupt && !batch.empty()) break;
    CO_TRY(auto value, std::move(read));
    bytes += item.key.size() + (value ? value->size() : 0) + sizeof(kv::MutationHeader);
    if (bytes > kCopyBatchBytes && !batch.empty()) break;
    batch.push_back({.key = std::move(item.key), .value = std::move(value)});
  }
  CO_TRY(leading(request.meta.group, request.meta.term, {}));
  CO_TRY(const std::string encoded, kv::encode_batch(batch));
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, encoded, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyDigests> CopyService::digests(srpc::CallContext& context,
                                                              Request<methods::CopyDigests> request) {
  const auto& meta = request.meta;
  CO_TRY(Group * group, leading(meta.group, meta.term, raft::Index(meta.seen)));
  if (host_.map().group_of_chunk(meta.chunk) != group->id())
    co_return Error(Errc::unavailable, "the chunk belongs to another group");
  const uint32_t length = std::min<uint32_t>(meta.length, engine::kChunkBytes);
  CO_TRY(mem::BufChain data,
         co_await group->copy_read(meta.chunk, meta.offset, length, context.cancel, engine::IoClass::internal));
  srpc::Message<methods::ReplicaReadReply> reply;
  reply.tail = co_await unit_digests(&context.loop, std::move(data));
  CO_TRY(group, leading(meta.group, meta.term, {}));
  reply.meta.applied = applied_by(*group->raft()).value;
  reply.meta.clients = std::to_underlying(host_.client_load().state());
  co_return reply;
}

CopyService::Reply<methods::CopyVersions> CopyService::versions(srpc::CallContext& context,
                                                                Request<methods::CopyVersions> request) {
  if (request.data.size() != uint64_t{request.meta.count} * sizeof(engine::ChunkId))
    co_return Error(Errc::invalid_argument, "the count doesn't match the data");
  std::vector<engine::ChunkId> chunks(request.meta.count);
  request.data.copy_metadata_to(std::as_writable_bytes(std::span(chunks)));
  request.data.clear();
  // Each clone of a volume may have its own version of a chunk, and clones have no limit.
  constexpr size_t kFullResponseBytes = size_t{1} << 20;
  std::string frames;
  size_t listed = 0;
  while (listed < chunks.size() && frames.size() < kFullResponseBytes) {
    const engine::ChunkId chunk = chunks[listed++];
    co_await context.loop.yield();
    CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
    const std::vector<engine::ChunkId> found = co_await group->find_versions(chunk);
    CO_TRY(group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
    const engine::Index since = group->raft()->state().changed_after(raft::Index(request.meta.since));
    for (const engine::ChunkId& version : found) {
      const auto stat = group->chunk_stat(version);
      if (!stat) continue;
      methods::VersionFrame frame{};
      frame.chunk = version;
      frame.last_change = stat->last_change.value;
      frame.size = stat->size;
      frame.changed = stat->last_change > since ? 1 : 0;
      frame.requested = version == chunk ? 1 : 0;
      frames.append(reinterpret_cast<const char*>(&frame), sizeof frame);
    }
  }
  CO_TRY(const Group* group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
  srpc::Message<methods::CopyVersionsReply> reply;
  reply.meta.last_hash = group->raft()->state().members.last_hash;
  reply.meta.omitted = static_cast<uint32_t>(chunks.size() - listed);
  if (frames.empty()) co_return reply;
  if (frames.size() > srpc::kMaxData)
    co_return Error(Errc::unavailable, "a chunk has too many versions to list; remove clones or snapshots");
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, frames, mem::Purpose::request, context.cancel));
  co_return reply;
}

CopyService::Reply<methods::CopyVerify> CopyService::verify(srpc::CallContext& context,
                                                            Request<methods::CopyVerify> request) {
  const auto& meta = request.meta;
  CO_TRY(Group * group, leading(meta.group, meta.term, raft::Index(meta.seen)));
  if (!group->chunk_stat(meta.chunk)) co_return Error(Errc::not_found);
  engine::Verification series;
  series.written_back = meta.written_back != 0;
  CO_TRY(const auto corrupt, co_await group->verify_chunk(meta.chunk, &series, context.cancel));
  // The shard fetches the pages that are offered without content.
  engine::OfferedPages pages;
  for (const engine::CorruptPage& one : corrupt) pages.try_emplace(one.page);
  CO_TRY(group, leading(meta.group, meta.term, {}));
  if (!pages.empty()) CO_TRY(co_await group->repair_chunk(meta.chunk, std::move(pages), context.cancel));
  CO_TRY(group, leading(meta.group, meta.term, {}));
  // A chunk that was deleted meanwhile passes both steps, but its clones may have its corrupt pages.
  if (!group->chunk_stat(meta.chunk)) co_return Error(Errc::not_found);
  srpc::Message<methods::CopyVerifyReply> reply;
  reply.meta.written_back = series.written_back ? 1U : 0U;
  co_return reply;
}

CopyService::Reply<methods::CopyDone> CopyService::done(srpc::CallContext& /*context*/,
                                                        Request<methods::CopyDone> request) {
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, {}));
  group->raft()->copy_ended();
  co_return srpc::Message<srpc::None>{};
}

template <auto kRead>
CopyService::Reply<methods::CopyKeys> CopyService::keys(srpc::CallContext& context,
                                                        Request<methods::CopyKeys> request) {
  if (request.meta.begin_bytes > request.tail.size())
    co_return Error(Errc::invalid_argument, "the start key of the range is longer than the message");
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, raft::Index(request.meta.seen)));
  srpc::Message<methods::CopyKeysReply> reply;
  kv::ScanOptions range{.begin = request.tail.substr(0, request.meta.begin_bytes),
                        .end = request.tail.substr(request.meta.begin_bytes),
                        .max_items = SIZE_MAX,
                        .max_bytes = methods::kPageOfKeyBytes};
  CO_TRY(const kv::ScanResult page, co_await (group->*kRead)(std::move(range), context.cancel));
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

CopyService::Reply<methods::CopyHold> CopyService::hold(srpc::CallContext& context,
                                                        Request<methods::CopyHold> request) {
  const raft::Index seen(request.meta.seen);
  CO_TRY(Group * group, leading(request.meta.group, request.meta.term, seen));
  srpc::Message<methods::CopyHoldReply> reply;
  if (request.meta.milliseconds == 0) {
    // A new leader makes those of the one before it.
    const bool none = group->raft()->last_clone() <= raft::Index(request.meta.since);
    reply.meta.held = group->clones().release() && none ? 1 : 0;
  } else {
    co_await group->clones().hold(milliseconds(std::min<uint32_t>(request.meta.milliseconds, 30'000)));
    CO_TRY(group, leading(request.meta.group, request.meta.term, seen));
    reply.meta.held = 1;
    group->raft()->limit_writes(UINT64_MAX, std::min(kLastStepBytes, context.pool.total_bytes() / 8));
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
