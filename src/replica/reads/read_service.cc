#include "replica/reads/read_service.h"

#include <algorithm>

#include "replica/service.h"

namespace cairn::replica {
namespace {

// The chunk has not changed after this entry. A copy or a split tells only that it was no later than its own end.
raft::Index last_change_of(const engine::ChunkStat& chunk, const ReplicaState& state) {
  return std::max(state.of_group(std::max(chunk.last_change, state.begin_local)), state.copied_until);
}

// With an entry of the leader's term at its end, the whole log is a prefix of the leader's.
bool follows_term(const RaftLog& log, raft::Term term) {
  return log.takes_part() && log.raft().term() == term && log.raft().log().last_term() == term;
}

bool has_version(const Group& group, const engine::ChunkId& chunk, const methods::ReadIndex& index) {
  const RaftLog& log = *group.raft();
  const auto stat = group.chunk_stat(chunk);
  if (!stat || !follows_term(log, raft::Term(index.term))) return false;
  const uint64_t applied = log.state().of_group(log.applied_index()).value;
  const uint64_t changed = last_change_of(*stat, log.state()).value;
  const bool is_behind = applied < std::max<uint64_t>(index.changed, changed);
  // A leader with a slow disk applies later than its followers, and its next read must not go back.
  const bool is_ahead = changed > index.applied;
  return (!is_behind || log.raft().has(raft::PlantedBug::local_read_is_behind)) && !is_ahead;
}

}  // namespace

void ReadService::register_with(srpc::Server& server) {
  server.register_method<methods::ChunkReadIndex>(*this, &ReadService::read_index, {.max_data = 0});
  server.register_method<methods::FollowerRead>(*this, &ReadService::follower_read, {.max_data = 0});
}

Task<Result<srpc::Message<methods::ReadIndex>>> ReadService::read_index(
    srpc::CallContext& context, srpc::Message<methods::ChunkReadRequest> request) {
  CO_TRY(Group * group, service_.find_for_chunk(context, request.meta.group, request.meta.chunk));
  CO_TRY(const engine::ChunkStat stat,
         service_.hinted(request.meta.group, co_await group->read_stat(request.meta.chunk, context.cancel)));
  const RaftLog* log = group->raft();
  // A group that is about to get its second replica. No follower has term 0.
  if (log == nullptr) co_return srpc::Message<methods::ReadIndex>{};
  co_return srpc::Message<methods::ReadIndex>{.meta = {.term = log->term().value,
                                                       .changed = last_change_of(stat, log->state()).value,
                                                       .applied = log->state().of_group(log->applied_index()).value}};
}

// It never waits for an entry: the leader can send the bytes in about the time that one takes.
Task<Result<srpc::Message<srpc::None>>> ReadService::follower_read(
    srpc::CallContext& context, srpc::Message<methods::FollowerReadRequest> request) {
  const ClientLoad::Timer timer(host_.client_load(), !context.background);
  const auto& [read, index] = request.meta;
  CO_TRY(Group * group, service_.find_for_chunk(context, read.group, read.chunk));
  RaftLog* log = group->raft();
  if (log == nullptr || !follows_term(*log, raft::Term(index.term)) || log->is_in_split() || host_.fitness().demoted ||
      host_.stalled_for(group->id(), *log) >= kDeviceStalledAfter) {
    co_return Error(Errc::unavailable, "this replica serves no reads now");
  }
  if (log->raft().commit().value < index.applied) log->know_committed(raft::Index(index.applied));
  const auto other_version = [] { return Error(Errc::condition_failed, "this replica has another version"); };
  if (!has_version(*group, read.chunk, index)) co_return other_version();

  const engine::Index copied = log->state().begin_local;
  const auto purpose = context.by_reference ? mem::Purpose::client : mem::Purpose::request;
  const engine::Extent range{read.offset, std::min<uint32_t>(read.length, engine::kChunkBytes)};
  srpc::Message<srpc::None> reply;
  CO_TRY(reply.data, co_await group->read_applied(read.chunk, range, context.cancel, purpose));
  if (log->state().begin_local != copied || !has_version(*group, read.chunk, index)) co_return other_version();
  co_return reply;
}

}  // namespace cairn::replica
