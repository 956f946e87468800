// PeerRepair's fetch of a whole chunk. No checksum can confirm it, so the log must: the other replica has applied the
// chunk's last change, and no entry that this replica has not applied.
#include <algorithm>
#include <utility>
#include <vector>

#include "engine/geometry.h"
#include "reactor/backoff.h"
#include "replica/member_tail.h"
#include "replica/peer_repair.h"
#include "replica/peers/stale_pages.h"

namespace cairn::replica {
namespace {

constexpr Duration kChunkFetchTimeout = seconds(10);
constexpr Duration kApplyPollInterval = milliseconds(20);

// The replica on `shard`, if it follows the log. The result is valid until the caller waits.
const Group* replica_on_shard(GroupHost& host, const engine::Shard* shard, engine::GroupId id) {
  const Group* found = nullptr;
  host.for_each([&](const Group& own, const control::ReplicaEntry&) {
    if (own.id() == id && &own.shard() == shard && own.raft() != nullptr && !own.raft()->state().copying) found = &own;
  });
  return found;
}

// Whether the member's log is known to be the group's up to `index`. One that has diverged reuses indexes.
bool shares_log_until(const RaftLog& log, raft::MemberId member, raft::Index index) {
  if (member == log.state().self) return false;
  if (!log.raft().leads()) return log.raft().leader() == member;
  const raft::Progress* progress = log.raft().progress(member);
  return progress != nullptr && !progress->silent && progress->match >= index;
}

Task<Result<mem::BufChain>> fetch_chunk_from(GroupHost* host, const engine::Shard* shard, raft::MemberId member,
                                             methods::ReplicaReadRequest read, CancelToken token) {
  const engine::GroupId id(read.group);
  const Time deadline = host->loop().now() + kChunkFetchTimeout;
  srpc::Message<methods::ReplicaReadRequest> request{.meta = read};
  request.tail = member_tail(host->map(), id, member.value);
  CO_TRY(srpc::Channel * channel, host->peers()->channel_to(id, member));
  CO_TRY(auto reply,
         co_await channel->call<methods::ReplicaRead>(std::move(request), {.deadline = deadline, .cancel = token}));
  const raft::Index applied(reply.meta.applied);
  Backoff backoff(host->loop(), {kApplyPollInterval}, deadline, token);
  while (const Group* own = replica_on_shard(*host, shard, id)) {
    const RaftLog& log = *own->raft();
    // The shard has no entry for the chunk, so the first one is beyond its last entry.
    if (applied > log.state().of_group(shard->last_index(id)))
      co_return Error(Errc::corrupt, "the other replica may have changed the chunk since");
    if (applied <= log.state().of_group(log.applied_index()) && shares_log_until(log, member, applied))
      co_return std::move(reply.data);
    if (!co_await backoff.wait()) break;
  }
  co_return Error(token.cancelled() ? token.reason() : Errc::unavailable);
}

}  // namespace

Task<Result<mem::BufChain>> PeerRepair::fetch_chunk(const engine::Shard* shard, engine::ChunkId chunk,
                                                    CancelToken token) {
  const engine::GroupId id = host_.map().group_of_chunk(chunk);
  const Error no_copy(Errc::corrupt, "no other replica has this version of the chunk");
  const std::vector<uint32_t> members = host_.map().find_group(id)->members;
  bool should_retry = false;
  for (const uint32_t number : members) {
    const raft::MemberId member(number);
    const Group* own = replica_on_shard(host_, shard, id);
    if (own == nullptr) co_return no_copy;
    // A leader can refuse the entry, but a follower would fail.
    should_retry = !own->raft()->raft().leads();
    const raft::Index changed = std::max(raft::Index(1), last_change_bound(*own, chunk));
    if (!shares_log_until(*own->raft(), member, changed)) continue;
    const methods::ReplicaReadRequest whole{.group = id.value,
                                            .chunk = chunk,
                                            .offset = 0,
                                            .length = engine::kChunkBytes,
                                            .seen = changed.value,
                                            .term = 0};
    auto data = co_await fetch_chunk_from(&host_, shard, member, whole, token);
    if (data) co_return data;
    if (should_retry && (data.code() == Errc::corrupt || data.code() == Errc::not_found)) co_return no_copy;
  }
  co_return should_retry ? Error(Errc::busy, "the leader has not provided a chunk whose map is corrupt") : no_copy;
}

}  // namespace cairn::replica
