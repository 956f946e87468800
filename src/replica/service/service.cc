#include "replica/service.h"

#include <algorithm>
#include <utility>

#include "control/splits.h"
#include "engine/types.h"
#include "replica/full_shards.h"
#include "replica/kv_frames.h"
#include "replica/leader_hint.h"
#include "replica/member_tail.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

constexpr size_t kMaxScanItems = 10'000;
constexpr size_t kMaxScanBytes = size_t{4} << 20;
constexpr size_t kMaxListed = 65'536;
// Conditions may repeat records of the size of a whole batch.
constexpr size_t kMaxBatchData = 4 * kv::kMaxBatchBytes;

constexpr srpc::MethodOptions kNoPayload{.max_data = 0};
constexpr srpc::MethodOptions kForOneMember{.max_data = 0, .max_tail = kMaxMemberTail};

Error reserved_not_zero() { return {Errc::invalid_argument, "a reserved field is not zero"}; }

// Best effort.
void set_error_data(srpc::CallContext& context, std::string_view bytes) {
  if (bytes.empty() || bytes.size() > mem::kMaxBlock) return;
  Result<mem::Buf> buf = context.pool.try_alloc(bytes.size(), mem::Purpose::internal);
  if (!buf) return;
  // cairn-allow(memcpy): the cluster map
  std::memcpy(buf->writable(), bytes.data(), bytes.size());
  context.error_data = mem::BufChain(*std::move(buf));
}

Task<Result<void>> start_change(Group& group, const methods::ChunkChangeRequest& meta, mem::BufChain data,
                                CancelToken cancel) {
  using Kind = methods::ChunkChangeRequest::Kind;
  const WriteContext write(cancel, meta.tag.get());
  const engine::Extent range{meta.offset, meta.length};
  switch (meta.kind) {
    case Kind::write:
      return group.chunk_write(meta.chunk, meta.offset, std::move(data), write);
    case Kind::update:
      return group.chunk_update(meta.chunk, meta.offset, std::move(data), write);
    case Kind::compare_and_write: {
      mem::BufChain expected = data.split_front(data.size() / 2);
      return group.chunk_compare_and_write(meta.chunk, meta.offset, std::move(expected), std::move(data), write);
    }
    case Kind::zero:
      return group.chunk_zero(meta.chunk, range, write);
    case Kind::discard:
      return group.chunk_discard(meta.chunk, range, write);
    case Kind::clone:
      return group.chunk_clone(meta.source, meta.chunk, Group::CloneTo::absent, write);
    case Kind::clone_range:
      return group.chunk_clone_range(meta.source, range, meta.chunk, meta.offset, write);
    case Kind::remove:
      break;
  }
  return group.chunk_delete(meta.chunk, write);
}

}  // namespace

void Service::register_with(srpc::Server& server) {
  using namespace methods;
  old_clients_.watch(server.options().protocol);
  host_.map_source().register_with(server);
  reads_.register_with(server);
  server.register_method<ChunkWrite>(*this, &Service::chunk_write, {.max_data = engine::kChunkBytes});
  server.register_method<ChunkRead>(*this, &Service::chunk_read, kNoPayload);
  server.register_method<ChunkUnits>(*this, &Service::chunk_units, kNoPayload);
  server.register_method<ChunkDelete>(*this, &Service::chunk_delete, kNoPayload);
  server.register_method<methods::ChunkList>(*this, &Service::chunk_list, {.max_concurrent = 16, .max_data = 0});
  server.register_method<ChunkUpdate>(*this, &Service::chunk_update, {.max_data = engine::kChunkBytes});
  server.register_method<ChunkCompareAndWrite>(*this, &Service::chunk_compare_and_write,
                                               {.max_data = 2 * engine::kChunkBytes});
  server.register_method<ChunkZero>(*this, &Service::chunk_zero, kNoPayload);
  server.register_method<ChunkDiscard>(*this, &Service::chunk_discard, kNoPayload);
  server.register_method<ChunkClone>(*this, &Service::chunk_clone, kNoPayload);
  server.register_method<ChunkCloneRange>(*this, &Service::chunk_clone_range, kNoPayload);
  server.register_method<KvGet>(*this, &Service::kv_get, {.max_data = 0, .max_tail = kMaxKeyBytes});
  server.register_method<KvScan>(*this, &Service::kv_scan,
                                 {.max_concurrent = 256, .max_data = 0, .max_tail = 2 * kMaxKeyBytes});
  server.register_method<KvFolderScan>(*this, &Service::kv_folder_scan,
                                       {.max_concurrent = 256, .max_data = 0, .max_tail = kMaxTail});
  server.register_method<KvBatch>(*this, &Service::kv_batch, {.max_data = kMaxBatchData, .max_tail = kSmallBytes});
  server.register_method<LeaseRenew>(*this, &Service::lease_renew, kNoPayload);
  server.register_method<LeaseCheck>(*this, &Service::lease_check, {.max_data = 0, .max_tail = kMaxTail});
  server.register_method<GroupStatusMethod>(*this, &Service::group_status, kForOneMember);
  server.register_method<ChunkChange>(*this, &Service::chunk_change, {.max_data = 2 * engine::kChunkBytes});
  server.register_method<KvChange>(*this, &Service::kv_change, {.max_data = kMaxBatchData, .max_tail = kSmallBytes});
  server.register_method<WriteOutcomeMethod>(*this, &Service::write_outcome, kForOneMember);
  server.register_method<WriteCheck>(*this, &Service::write_check, kNoPayload);
  server.register_method<GroupLeader>(*this, &Service::group_leader, kNoPayload);
}

Error Service::add_hint(Le32 group, const Error& refusal) const {
  const Group* own = host_.own(engine::GroupId(group));
  return own == nullptr ? refusal : with_hint(refusal, own->leader_hint());
}

bool Service::should_wait_for_room(Le32 group, const Id128& chunk) const {
  return expects_room_ && may_wait_for_room(host_.map(), chunk) && expects_room_(engine::GroupId(group));
}

Result<Group*> Service::find(srpc::CallContext& context, Le32 group) {
  if (!context.background) host_.client_load().count_request();
  Result<Group*> found = host_.find(engine::GroupId(group), context.map_epoch);
  if (context.background && found) context.load = host_.load_of(**found);
  if (context.map_epoch != 0) old_clients_.note(context);
  if (found.code() != Errc::stale_epoch) return found;
  if (old_clients_.is_old(context) && !can_read_map(context.features, host_.map())) {
    return Error(Errc::unsupported, "the cluster's format was upgraded: restart this process with the nodes' release");
  }
  // Without it the client calls fetch_map().
  set_error_data(context, host_.map_source().update_for(context.map_epoch));
  return found;
}

Result<Group*> Service::find_member(srpc::CallContext& context, Le32 group, std::string_view tail) {
  TRY(find(context, group));
  if (Group* found = host_.addressed(engine::GroupId(group), tail)) return found;
  return Error(Errc::unavailable, "this node does not have that member of the group");
}

Result<Group*> Service::find_for_chunk(srpc::CallContext& context, Le32 group, const Id128& chunk) {
  TRY(Group * found, find(context, group));
  // A chunk under a wrong group would never be found again.
  const control::ClusterMap& map = host_.map();
  if (map.holds(found->id(), chunk)) return found;
  if (context.map_epoch != 0 && context.map_epoch < map.epoch) {
    set_error_data(context, map.encode());
    return Error(Errc::stale_epoch, "the chunk belongs to a pool that the caller's cluster map doesn't have");
  }
  if (context.map_epoch > map.epoch || !map.holds(map.group_of_chunk(chunk), chunk)) {
    return Error(Errc::unavailable, "this node's cluster map doesn't have the chunk's group yet; try again");
  }
  return Error(Errc::invalid_argument, "the chunk belongs to another group");
}

Result<void> Service::admit_write(srpc::CallContext& context, const Group& group, const Id128& chunk, uint32_t offset,
                                  size_t length, uint64_t sender) {
  if (!group.serves_here()) return {};  // The group refuses it, and names the leader.
  return host_.late_writes().admit(
      {context.client_id, chunk, offset, static_cast<uint32_t>(length), context.client.get(), sender},
      context.loop.now());
}

Service::Reply<methods::WriteCheck> Service::write_check(srpc::CallContext& context,
                                                         Request<methods::WriteCheck> request) {
  const auto& meta = request.meta;
  CO_TRY(const Group* group, find_for_chunk(context, meta.group, meta.chunk));
  const Duration period = milliseconds(meta.period_ms.get());
  const Time now = context.loop.now();
  const RaftLog* log = group->raft();
  const Time leads_since = log == nullptr ? group->opened_at() : log->elected_at(raft::Term(meta.term));
  if (!group->serves_here() || now < leads_since + period)
    co_return Error(Errc::condition_failed, "the group has had another leader");
  if (!host_.late_writes().vouch_for({context.client_id, meta.chunk, meta.offset, meta.length}, period, now))
    co_return Error(Errc::condition_failed, "another gateway may have written the same blocks");
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkWrite> Service::chunk_write(srpc::CallContext& context,
                                                         Request<methods::ChunkWrite> request) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, request.meta.offset, request.data.size()));
  CO_TRY(change_result(request.meta, co_await group->chunk_write(request.meta.chunk, request.meta.offset,
                                                                 std::move(request.data), context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkRead> Service::chunk_read(srpc::CallContext& context,
                                                       Request<methods::ChunkRead> request) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  const uint32_t length = std::min<uint32_t>(request.meta.length, engine::kChunkBytes);
  srpc::Message<srpc::None> reply;
  // By reference the caller keeps what was read for as long as its own client takes.
  const auto purpose = context.by_reference ? mem::Purpose::client : mem::Purpose::request;
  const auto io_class = context.background ? engine::IoClass::internal : engine::IoClass::client;
  CO_TRY(reply.data, hinted(request.meta.group, co_await group->chunk_read(request.meta.chunk, request.meta.offset,
                                                                           length, context.cancel, purpose, io_class)));
  co_return reply;
}

Service::Reply<methods::ChunkUnits> Service::chunk_units(srpc::CallContext& context,
                                                         Request<methods::ChunkUnits> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  srpc::Message<methods::UnitsReply> reply;
  CO_TRY(reply.meta.units, hinted(request.meta.group, co_await group->chunk_units(request.meta.chunk, context.cancel)));
  co_return reply;
}

Service::Reply<methods::ChunkDelete> Service::chunk_delete(srpc::CallContext& context,
                                                           Request<methods::ChunkDelete> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, 0, engine::kChunkBytes));
  CO_TRY(hinted(request.meta.group, co_await group->chunk_delete(request.meta.chunk, context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkList> Service::chunk_list(srpc::CallContext& context,
                                                       Request<methods::ChunkList> request) {
  CO_TRY(Group * group, find(context, request.meta.group));
  const size_t limit = std::min<size_t>(request.meta.limit, kMaxListed);
  CO_TRY(const auto ids,
         hinted(request.meta.group, co_await group->chunk_list(request.meta.after, limit, context.cancel)));
  // The chunks of a child are left out only for a caller that knows the child.
  CO_TRY(group, find(context, request.meta.group));
  const auto child = control::latest_child(host_.map(), group->id());
  if (group->raft() != nullptr && group->last_hash() < (child ? host_.map().range_of(group->id()).last : UINT32_MAX)) {
    co_return Error(Errc::unavailable, "this node's cluster map is older than the group's last split; try again");
  }
  srpc::Message<methods::CountReply> reply;
  reply.meta.count = static_cast<uint32_t>(ids.size());
  const std::string_view bytes(reinterpret_cast<const char*>(ids.data()), ids.size() * sizeof(Id128));
  CO_TRY(reply.data, co_await metadata_chain(&context.pool, bytes, mem::Purpose::request, context.cancel));
  co_return reply;
}

Service::Reply<methods::ChunkUpdate> Service::chunk_update(srpc::CallContext& context,
                                                           Request<methods::ChunkUpdate> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, request.meta.offset, request.data.size()));
  CO_TRY(change_result(request.meta, co_await group->chunk_update(request.meta.chunk, request.meta.offset,
                                                                  std::move(request.data), context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkCompareAndWrite> Service::chunk_compare_and_write(
    srpc::CallContext& context, Request<methods::ChunkCompareAndWrite> request) {
  if (request.data.size() % 2 != 0)
    co_return Error(Errc::invalid_argument, "the compare data and the write data differ in length");
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, request.meta.offset, request.data.size() / 2));
  mem::BufChain expected = request.data.split_front(request.data.size() / 2);
  CO_TRY(change_result(request.meta, co_await group->chunk_compare_and_write(request.meta.chunk, request.meta.offset,
                                                                             std::move(expected),
                                                                             std::move(request.data), context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkZero> Service::chunk_zero(srpc::CallContext& context,
                                                       Request<methods::ChunkZero> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, request.meta.offset, request.meta.length));
  CO_TRY(change_result(
      request.meta,
      co_await group->chunk_zero(request.meta.chunk, {request.meta.offset, request.meta.length}, context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkDiscard> Service::chunk_discard(srpc::CallContext& context,
                                                             Request<methods::ChunkDiscard> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(admit_write(context, *group, request.meta.chunk, request.meta.offset, request.meta.length));
  CO_TRY(change_result(
      request.meta,
      co_await group->chunk_discard(request.meta.chunk, {request.meta.offset, request.meta.length}, context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkClone> Service::chunk_clone(srpc::CallContext& context,
                                                         Request<methods::ChunkClone> request) {
  CO_TRY(Group * group, find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(find_for_chunk(context, request.meta.group, request.meta.source));
  CO_TRY(change_result(request.meta, co_await group->chunk_clone(request.meta.source, request.meta.chunk,
                                                                 Group::CloneTo::absent, context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkCloneRange> Service::chunk_clone_range(srpc::CallContext& context,
                                                                    Request<methods::ChunkCloneRange> request) {
  const auto& meta = request.meta;
  CO_TRY(Group * group, find_for_chunk(context, meta.group, meta.chunk));
  CO_TRY(find_for_chunk(context, meta.group, meta.source));
  // To the engine that would mean all of it.
  if (meta.length == 0) co_return Error(Errc::invalid_argument, "the length is zero");
  CO_TRY(admit_write(context, *group, meta.chunk, meta.offset, meta.length));
  CO_TRY(change_result(request.meta, co_await group->chunk_clone_range(meta.source, {meta.offset, meta.length},
                                                                       meta.chunk, meta.offset, context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::KvGet> Service::kv_get(srpc::CallContext& context, Request<methods::KvGet> request) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  CO_TRY(Group * group, find(context, request.meta.group));
  CO_TRY(auto value, hinted(request.meta.group, co_await group->kv_get(std::move(request.tail), context.cancel)));
  srpc::Message<methods::KvValueReply> reply;
  reply.meta.found = value ? 1 : 0;
  if (value) {
    reply.meta.bytes = static_cast<uint32_t>(value->size());
    CO_TRY(co_await put_small_or_data(&reply, &context.pool, *std::move(value), mem::Purpose::request, context.cancel));
  }
  co_return reply;
}

Service::Reply<methods::KvScan> Service::kv_scan(srpc::CallContext& context, Request<methods::KvScan> request) {
  return run_scan(context, request.meta, std::move(request.tail), {});
}

Service::Reply<methods::KvScan> Service::kv_folder_scan(srpc::CallContext& context,
                                                        Request<methods::KvFolderScan> request) {
  const methods::KvFolderScanRequest& meta = request.meta;
  if (meta.delimiter_bytes > request.tail.size())
    co_return Error(Errc::invalid_argument, "the delimiter is longer than the message");
  kv::Delimiter delimiter{request.tail.substr(0, meta.delimiter_bytes), meta.delimiter_from, meta.suffix_bytes};
  const methods::KvScanRequest plain{meta.group,       meta.max_items, meta.max_bytes,
                                     meta.begin_bytes, meta.keys_only, meta.reverse};
  co_return co_await run_scan(context, plain, request.tail.substr(meta.delimiter_bytes), std::move(delimiter));
}

Service::Reply<methods::KvScan> Service::run_scan(srpc::CallContext& context, methods::KvScanRequest meta,
                                                  std::string bounds, kv::Delimiter delimiter) {
  if (meta.reverse > 1 || meta.keys_only > 1) co_return reserved_not_zero();
  if (meta.begin_bytes > bounds.size()) {
    co_return Error(Errc::invalid_argument, "the start key of the range is longer than the message");
  }
  CO_TRY(Group * group, find(context, meta.group));
  kv::ScanOptions options{.begin = bounds.substr(0, meta.begin_bytes),
                          .end = bounds.substr(meta.begin_bytes),
                          .max_items = std::clamp<size_t>(meta.max_items, 1, kMaxScanItems),
                          .max_bytes = std::min<size_t>(meta.max_bytes, kMaxScanBytes),
                          .keys_only = meta.keys_only != 0,
                          .reverse = meta.reverse != 0,
                          .delimiter = std::move(delimiter)};
  CO_TRY(const kv::ScanResult result, hinted(meta.group, co_await group->kv_scan(std::move(options), context.cancel)));
  srpc::Message<methods::KvItemsReply> reply;
  reply.meta.count = static_cast<uint32_t>(result.items.size());
  reply.meta.more = result.more ? 1 : 0;
  std::string items = encode_items(result);
  reply.meta.bytes = static_cast<uint32_t>(items.size());
  CO_TRY(co_await put_small_or_data(&reply, &context.pool, std::move(items), mem::Purpose::request, context.cancel));
  co_return reply;
}

Task<Result<void>> Service::run_batch(srpc::CallContext& context, methods::KvBatchRequest meta, std::string frames,
                                      WriteTag tag) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  if (meta.purpose > 1 || meta.brings_data > 1 ||
      !std::ranges::all_of(meta.reserved, [](uint8_t b) { return b == 0; })) {
    co_return reserved_not_zero();
  }
  CO_TRY(Group * group, find(context, meta.group));
  const auto purpose = meta.purpose == 0 ? mem::Purpose::client : mem::Purpose::internal;
  CO_TRY(kv::Batch batch, decode_batch_frames(frames, meta.conditions, meta.mutations));
  batch.brings_data = meta.brings_data == 1;
  co_return hinted(meta.group, co_await group->kv_batch(std::move(batch), purpose, {context.cancel, tag}));
}

Service::Reply<methods::KvBatch> Service::kv_batch(srpc::CallContext& context, Request<methods::KvBatch> request) {
  CO_TRY(co_await run_batch(context, request.meta, take_small_or_data(request), {}));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::KvChange> Service::kv_change(srpc::CallContext& context, Request<methods::KvChange> request) {
  const methods::KvBatchRequest& batch = request.meta;
  CO_TRY(co_await run_batch(context, batch, take_small_or_data(request), request.meta.tag.get()));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::ChunkChange> Service::chunk_change(srpc::CallContext& context,
                                                           Request<methods::ChunkChange> request) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  using Kind = methods::ChunkChangeRequest::Kind;
  const auto& meta = request.meta;
  if (meta.kind < Kind::write || meta.kind > Kind::remove) co_return Error(Errc::unsupported, "unknown change type");
  CO_TRY(Group * group, find_for_chunk(context, meta.group, meta.chunk));
  if (meta.kind == Kind::clone || meta.kind == Kind::clone_range)
    CO_TRY(find_for_chunk(context, meta.group, meta.source));
  if (meta.kind == Kind::clone_range && meta.length == 0) co_return Error(Errc::invalid_argument, "the length is zero");
  // A whole clone replaces nothing.
  if (meta.kind != Kind::clone) {
    const size_t payload = request.data.size() / (meta.kind == Kind::compare_and_write ? 2 : 1);
    const size_t length = meta.kind == Kind::remove ? engine::kChunkBytes : std::max<size_t>(meta.length, payload);
    CO_TRY(admit_write(context, *group, meta.chunk, meta.offset, length, meta.tag.client));
  }
  CO_TRY(change_result(meta, co_await start_change(*group, meta, std::move(request.data), context.cancel)));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::WriteOutcomeMethod> Service::write_outcome(srpc::CallContext& context,
                                                                   Request<methods::WriteOutcomeMethod> request) {
  CO_TRY(Group * group, find_member(context, request.meta.group, request.tail));
  srpc::Message<methods::OutcomeReply> reply;
  CO_TRY(reply.meta.outcome, hinted(request.meta.group, group->outcome_of(request.meta.tag.get())));
  co_return reply;
}

Service::Reply<methods::GroupLeader> Service::group_leader(srpc::CallContext& context,
                                                           Request<methods::GroupLeader> request) {
  CO_TRY(const Group* group, find(context, request.meta.group));
  co_return srpc::Message<methods::LeaderFrame>{.meta = methods::LeaderFrame::of(group->leader_hint())};
}

Service::Reply<methods::LeaseRenew> Service::lease_renew(srpc::CallContext& context,
                                                         Request<methods::LeaseRenew> request) {
  CO_TRY(Group * group, find(context, request.meta.group));
  const Duration time = milliseconds(request.meta.milliseconds);
  const Result<LeaseTable*> leases = hinted(request.meta.group, group->leases());
  if (!leases) {
    // A leader that waits for a slow commit resumes with this table, and must not report live holders as gone.
    if (LeaseTable* last = group->last_leases()) (void)last->renew(request.meta.what, time);
    co_return leases.error();
  }
  CO_TRY((*leases)->renew(request.meta.what, time));
  co_return srpc::Message<srpc::None>{};
}

Service::Reply<methods::LeaseCheck> Service::lease_check(srpc::CallContext& context,
                                                         Request<methods::LeaseCheck> request) {
  CO_TRY(Group * group, find(context, request.meta.group));
  CO_TRY(const LeaseTable* leases, hinted(request.meta.group, group->leases()));
  if (request.tail.size() % sizeof(Id128) != 0) co_return Error(Errc::invalid_argument, "the list of ids is truncated");
  srpc::Message<methods::LeaseMemoryReply> reply;
  reply.meta.milliseconds = static_cast<uint64_t>(leases->memory().ms());
  for (size_t at = 0; at < request.tail.size(); at += sizeof(Id128)) {
    Id128 id;
    // cairn-allow(memcpy): an identifier
    std::memcpy(&id, request.tail.data() + at, sizeof id);
    reply.tail += leases->held(id) ? '\x01' : '\0';
  }
  co_return reply;
}

Service::Reply<methods::GroupStatusMethod> Service::group_status(srpc::CallContext& context,
                                                                 Request<methods::GroupStatusMethod> request) {
  CO_TRY(const Group* group, find_member(context, request.meta.group, request.tail));
  GroupStatus status = group->status();
  // Callers compare replicas, whose shards number the entries differently after a state copy.
  if (const RaftLog* log = group->raft(); log != nullptr && !log->state().copying) {
    status.last_index = engine::Index(log->state().of_group(status.last_index).value);
    status.applied_index = engine::Index(log->state().of_group(status.applied_index).value);
  } else if (log != nullptr && status.health) {
    status.health = Error(Errc::unavailable, "the replica is being copied");
  }
  srpc::Message<methods::StatusReply> reply;
  reply.meta.term = status.term.value;
  reply.meta.last_index = status.last_index.value;
  reply.meta.applied_index = status.applied_index.value;
  reply.meta.leads = status.leads ? 1 : 0;
  reply.meta.health = static_cast<uint16_t>(status.health.code());
  if (!status.health) reply.tail = status.health.error().message().substr(0, methods::kSmallBytes);
  co_return reply;
}

}  // namespace cairn::replica
