// How SrpcClient waits for the copies of a group that no acknowledgement waits for.
#include "client/srpc_client.h"
#include "reactor/backoff.h"
#include "reactor/turn.h"
#include "replica/member_tail.h"

namespace cairn::client {
namespace {

constexpr Duration kMaxReplicaLag = seconds(1);
constexpr Duration kReplicaLagPoll = milliseconds(5);

}  // namespace

Task<bool> SrpcClient::await_copies(engine::GroupId group, Time written_by, CancelToken cancel) {
  if (!is_replicated(group)) co_return co_await flush_key_copy(written_by, cancel);
  const CallContext context{.deadline = written_by + kMaxReplicaLag, .cancel = cancel};
  if (context_.loop.now() >= context.deadline) co_return false;
  const std::vector<uint32_t> members = map_.find_group(group)->members;
  std::vector<std::optional<uint64_t>> indexes;
  indexes.reserve(members.size());
  for (const uint32_t member : members) indexes.push_back(co_await last_index_of(group, member, context));
  const std::optional<uint64_t> newest = std::ranges::max(indexes);
  Backoff backoff(context_.loop, {kReplicaLagPoll}, context.deadline, cancel);
  for (size_t i = 0; i < members.size(); ++i) {
    while (indexes[i] && indexes[i] < newest && co_await backoff.wait()) {
      indexes[i] = co_await last_index_of(group, members[i], context);
    }
  }
  co_return newest&& std::ranges::min(indexes) >= newest;
}

Task<std::optional<uint64_t>> SrpcClient::last_index_of(engine::GroupId group, uint32_t member, CallContext context) {
  const auto channel = routes_.channel_to(group, raft::MemberId(member));
  if (!channel || context_.loop.now() >= context.deadline) co_return std::nullopt;
  srpc::Message<replica::methods::GroupOnly> request;
  request.meta.group = group.value;
  request.tail = replica::member_tail(map_, group, member);
  // A silent replica must leave time for the others.
  const Time deadline = std::min(context.deadline, context_.loop.now() + kMaxReplicaLag / 4);
  const auto reply = co_await (*channel)->call<replica::methods::GroupStatusMethod>(
      std::move(request), {.deadline = deadline, .cancel = context.cancel});
  if (!reply || errc_from_wire(reply->meta.health) != Errc::ok) co_return std::nullopt;
  co_return uint64_t{reply->meta.last_index};
}

Task<bool> SrpcClient::flush_key_copy(Time written_by, CancelToken cancel) {
  if (key_copy_ == nullptr || map_.is_cluster() || map_.devices.size() < 2) co_return true;
  if (!co_await flushing_key_copy_.take(1, cancel)) co_return false;
  const Turn turn(flushing_key_copy_);
  if (key_copy_flushed_ > written_by) co_return true;
  const Time began = context_.loop.now();
  // A full data directory is reported elsewhere, and must not keep anybody from freeing space.
  if (!co_await key_copy_->flush()) co_return false;
  key_copy_flushed_ = began;
  co_return true;
}

}  // namespace cairn::client
