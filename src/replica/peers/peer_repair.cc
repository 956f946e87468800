#include "replica/peer_repair.h"

#include <algorithm>
#include <cstring>

#include "base/assert.h"
#include "base/crc32c.h"
#include "control/placement.h"
#include "engine/geometry.h"
#include "engine/own_crc.h"
#include "mem/copy.h"
#include "reactor/backoff.h"
#include "reactor/deadline.h"
#include "replica/member_tail.h"
#include "replica/peers/stale_pages.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

using engine::kPageBytes;

constexpr Duration kAnswerTime = seconds(1);  // a client's read may wait for it
// Longer than it takes to notice that a connection is dead: bytes that a replica has aren't lost for that.
constexpr Duration kRepairPatience = seconds(5);
// Each bad sector may take a disk long.
constexpr Duration kPageSearchTime = seconds(2);
constexpr Duration kRest = milliseconds(50);
// A follower that is in sync applies an entry within two heartbeats.
constexpr Duration kFollowerLag = milliseconds(500);

// What is behind a chunk's end is zeroes in its last page.
Task<Result<mem::BufChain>> fill_up(mem::Pool* pool, mem::BufChain data, size_t size, CancelToken token) {
  if (data.size() >= size) co_return data;
  CO_TRY(mem::BufChain pages, co_await pool->alloc_chain(size, mem::Purpose::internal, token));
  size_t at = 0;
  for (mem::Buf buf : pages.slices()) {
    std::memset(buf.writable(), 0, buf.size());
    const size_t here = std::min(buf.size(), data.size() - std::min(data.size(), at));
    size_t done = 0;
    data.slice(std::min(data.size(), at), here).for_each([&](std::span<const std::byte> bytes) {
      mem::copy_payload(pool->copied(), buf.writable_bytes().subspan(done, bytes.size()), bytes);
      done += bytes.size();
    });
    at += buf.size();
  }
  co_return pages;
}

size_t matches(const mem::BufChain& pages, const std::vector<uint32_t>& crcs) {
  size_t count = 0;
  for (size_t i = 0; i < crcs.size(); ++i) {
    uint32_t crc = 0;
    pages.slice(i * kPageBytes, kPageBytes).for_each([&](std::span<const std::byte> bytes) {
      crc = crc32c(bytes, crc);
    });
    if (crc == crcs[i]) ++count;
  }
  return count;
}

// Among the pages that the shard would accept.
bool any_holds_own_crc(const mem::BufChain& pages, const std::vector<uint32_t>& crcs) {
  for (size_t i = 0; i < crcs.size(); ++i) {
    const mem::BufChain page = pages.slice(i * kPageBytes, kPageBytes);
    const std::span<const std::byte> bytes = page.slices().front().bytes();
    if (bytes.size() == kPageBytes && crc32c(bytes) == crcs[i] && engine::holds_own_crc(bytes)) return true;
  }
  return false;
}

// A stale replica may have the pages in a version that the chunk was cloned from. The request's data has their
// checksums, and the version that matches most of them is returned.
Task<Result<mem::BufChain>> read_best_version(GroupHost* host, srpc::Message<methods::ReplicaReadRequest>* request,
                                              CancelToken token) {
  const auto& meta = request->meta;
  std::vector<Le32> encoded(request->data.size() / sizeof(Le32));
  if (request->data.size() % sizeof(Le32) != 0 || encoded.size() * kPageBytes != meta.length)
    co_return Error(Errc::invalid_argument, "the checksums don't match the range");
  request->data.copy_metadata_to(std::as_writable_bytes(std::span(encoded)));
  request->data.clear();
  const std::vector<uint32_t> crcs(encoded.begin(), encoded.end());
  const auto group = [&] { return host->addressed(engine::GroupId(meta.group), request->tail); };
  engine::ChunkId best = meta.chunk;
  size_t most = 0;
  const std::vector<engine::ChunkId> versions = co_await group()->find_versions(meta.chunk);
  if (group() == nullptr) co_return Error(Errc::unavailable, "the replica is being removed");
  for (const engine::ChunkId& version : versions) {
    auto data = co_await group()->copy_read(version, meta.offset, meta.length, token);
    if (data) data = co_await fill_up(&host->peers()->pool(), *std::move(data), meta.length, token);
    if (group() == nullptr) co_return Error(Errc::unavailable, "the replica is being removed");
    if (data.code() == Errc::not_found || data.code() == Errc::corrupt) continue;
    if (!data) co_return data;
    const size_t count = matches(*data, crcs);
    if (count == crcs.size()) co_return data;
    if (count > most) best = version;
    most = std::max(most, count);
  }
  co_return co_await group()->copy_read(best, meta.offset, meta.length, token);
}

}  // namespace

void PeerRepair::register_with(srpc::Server& server) {
  constexpr size_t kMaxCrcBytes = engine::kChunkBytes / kPageBytes * sizeof(Le32);
  server.register_method<methods::ReplicaRead>(*this, &PeerRepair::read,
                                               {.max_data = kMaxCrcBytes, .max_tail = kMaxMemberTail});
}

Task<Result<mem::BufChain>> PeerRepair::fetch(engine::ChunkId chunk, uint32_t first_page, std::vector<uint32_t> crcs,
                                              CancelToken token) {
  if (std::ranges::find(for_others_, token) != for_others_.end())
    co_return Error(Errc::unavailable, "another replica needs a repair of the same range");
  const control::ClusterMap& map = host_.map();
  const engine::GroupId group = map.group_of_chunk(chunk);
  srpc::Message<methods::ReplicaReadRequest> request;
  request.meta.group = group.value;
  request.meta.chunk = chunk;
  request.meta.offset = first_page * kPageBytes;
  request.meta.length = static_cast<uint32_t>(crcs.size() * kPageBytes);
  const srpc::Message<methods::ReplicaReadRequest> of_any_age = request;
  bool leads = false;
  // Any replica on this reactor may be the one that asks.
  host_.for_each([&](const Group& own, const control::ReplicaEntry&) {
    if (own.id() != group || own.raft() == nullptr) return;
    request.meta.seen = std::max<uint64_t>({1, request.meta.seen, last_change_bound(own, chunk).value});
    leads |= own.serves_here();
  });
  Best best;
  const Time began = host_.loop().now();
  // Only volumes and files overwrite their pages.
  const Duration lag = control::VersionedChunk::is(chunk) ? kFollowerLag : Duration();
  Backoff backoff(host_.loop(), {kRest}, began + kRepairPatience, token);
  while (!co_await ask_all(&request, crcs, &best, token)) {
    // A stale replica may have the last intact copy, and its catch-up may be waiting for this very page.
    if (host_.loop().now() >= began + lag && co_await ask_all(&of_any_age, crcs, &best, token)) {
      // Followers apply a write or a clone after the leader, so only the answer of one that has caught up is final.
      if (best.matches == crcs.size() || !leads) break;
    }
    if (co_await backoff.wait()) continue;
    if (token.cancelled()) co_return Error(token.reason());
    break;
  }
  // One corrupt page fails a replica's read of the range. Repairs ask for at most a unit.
  if (best.matches == 0 && !best.damaged_members.empty() && crcs.size() > 1 && crcs.size() <= engine::kPagesPerUnit)
    CO_TRY(co_await ask_by_page(request.meta, crcs, &best, token));
  if (best.matches == 0) co_return Error(Errc::unavailable, "no other replica can provide this range now");
  if (best.may_be_outdated) unconfirmed_.add(chunk, {request.meta.offset, request.meta.length});
  co_return std::move(best.pages);
}

Task<bool> PeerRepair::ask_all(const srpc::Message<methods::ReplicaReadRequest>* request,
                               const std::vector<uint32_t>& crcs, Best* best, CancelToken token) {
  const engine::GroupId group(request->meta.group);
  bool all_answered = true;
  const std::vector<uint32_t> members = host_.map().find_group(group)->members;
  for (const uint32_t member : members) {
    const Group* own = host_.own(group);
    if (own == nullptr || own->raft() == nullptr) co_return true;
    srpc::Message<methods::ReplicaReadRequest> named = *request;
    named.tail = member_tail(host_.map(), group, member);
    // Of several replicas on this reactor, any may be the one that asks. That one just reports its corruption.
    if (named.tail.empty() && raft::MemberId(member) == own->raft()->state().self) continue;
    if (named.meta.seen == 0 && control::VersionedChunk::is(named.meta.chunk)) {
      const std::vector<Le32> encoded(crcs.begin(), crcs.end());
      const std::string bytes(reinterpret_cast<const char*>(encoded.data()), encoded.size() * sizeof(Le32));
      auto chain = co_await metadata_chain(&host_.peers()->pool(), bytes, mem::Purpose::internal, token);
      if (!chain) co_return false;
      named.data = *std::move(chain);
    }
    auto data = co_await ask(group, raft::MemberId(member), std::move(named), token);
    if (data) data = co_await fill_up(&host_.peers()->pool(), *std::move(data), crcs.size() * kPageBytes, token);
    if (!data) {
      const Errc why = data.code();
      all_answered &= why == Errc::corrupt || why == Errc::not_found || why == Errc::device_fenced;
      if (request->meta.seen != 0 && (why == Errc::corrupt || why == Errc::io_error))
        best->damaged_members.insert(member);
      continue;
    }
    if (request->meta.seen == 0 && any_holds_own_crc(*data, crcs)) {
      all_answered = false;
      continue;
    }
    const size_t right = matches(*data, crcs);
    if (right > best->matches)
      *best = {.pages = *std::move(data), .matches = right, .may_be_outdated = request->meta.seen == 0};
    if (right == crcs.size()) co_return true;
  }
  co_return all_answered;
}

Task<Result<void>> PeerRepair::ask_by_page(methods::ReplicaReadRequest range, std::vector<uint32_t> crcs, Best* best,
                                           CancelToken token) {
  ASSERT(best->pages.empty());
  const engine::GroupId group(range.group);
  mem::Pool& pool = host_.peers()->pool();
  const Time until = host_.loop().now() + kPageSearchTime;
  for (uint32_t i = 0; i < crcs.size(); ++i) {
    mem::BufChain page;
    for (const uint32_t member : best->damaged_members) {
      if (!page.empty() || token.cancelled() || host_.loop().now() >= until) break;
      srpc::Message<methods::ReplicaReadRequest> request;
      request.meta = range;
      request.meta.offset = range.offset + i * kPageBytes;
      request.meta.length = kPageBytes;
      request.tail = member_tail(host_.map(), group, member);
      auto data = co_await ask(group, raft::MemberId(member), std::move(request), token);
      if (data) data = co_await fill_up(&pool, *std::move(data), kPageBytes, token);
      if (data && matches(*data, {crcs[i]}) == 1) page = data->slice(0, kPageBytes);
    }
    if (page.empty()) {
      CO_TRY(mem::Buf filler, co_await pool.alloc(kPageBytes, mem::Purpose::internal, token));
      std::memset(filler.writable(), 0, filler.size());
      if (crc32c(filler.bytes()) == crcs[i]) *filler.writable() = std::byte{1};
      page.append(std::move(filler));
    }
    best->pages.append(std::move(page));
  }
  best->matches = matches(best->pages, crcs);
  co_return Result<void>{};
}

Task<Result<mem::BufChain>> PeerRepair::ask(engine::GroupId group, raft::MemberId member,
                                            srpc::Message<methods::ReplicaReadRequest> request, CancelToken token) {
  CO_TRY(srpc::Channel * channel, host_.peers()->channel_to(group, member));
  CO_TRY(auto reply, co_await channel->call<methods::ReplicaRead>(
                         std::move(request), {.deadline = host_.loop().now() + kAnswerTime, .cancel = token}));
  co_return std::move(reply.data);
}

Task<Result<srpc::Message<methods::ReplicaReadReply>>> PeerRepair::read(
    srpc::CallContext& context, srpc::Message<methods::ReplicaReadRequest> request) {
  Group* group = host_.addressed(engine::GroupId(request.meta.group), request.tail);
  // A repair must not wait for a missing device, or each corrupt page would hold up the scrub.
  if (group != nullptr && group->raft() == nullptr && request.meta.term == 0) CO_TRY(group->shard().health());
  if (group == nullptr || group->raft() == nullptr || host_.map().group_of_chunk(request.meta.chunk) != group->id()) {
    co_return Error(Errc::unavailable, "this node has no replica of the group");
  }
  // It would take old bytes for what they became, and nobody would ask for the chunk again.
  const auto applied = [](const RaftLog& log) { return log.state().of_group(log.applied_index()); };
  const raft::Index seen(request.meta.seen);
  if (seen != raft::Index() && (group->raft()->state().copying || applied(*group->raft()) < seen)) {
    co_return Error(Errc::busy, "this replica hasn't applied all entries yet");
  }
  const uint32_t length = std::min<uint32_t>(request.meta.length, engine::kChunkBytes);
  const Time until = seen != raft::Index() ? Time::never() : host_.loop().now() + kAnswerTime;
  Deadline deadline(host_.loop(), until, context.cancel);
  for_others_.push_back(deadline.token());
  // Only a state copy names a term. A client may be waiting for a repair.
  const auto io_class = request.meta.term != 0 ? engine::IoClass::internal : engine::IoClass::client;
  auto reading = request.data.empty()
                     ? group->copy_read(request.meta.chunk, request.meta.offset, length, deadline.token(), io_class)
                     : read_best_version(&host_, &request, deadline.token());
  auto data = co_await std::move(reading);
  std::erase(for_others_, deadline.token());
  if (!data) co_return std::move(data).error();
  srpc::Message<methods::ReplicaReadReply> reply;
  reply.data = *std::move(data);
  group = host_.addressed(engine::GroupId(request.meta.group), request.tail);
  if (group == nullptr || group->raft() == nullptr) co_return Error(Errc::unavailable, "the replica is being removed");
  if (request.meta.term != 0 && group->raft()->term().value != request.meta.term) {
    co_return Error(Errc::unavailable, "the term of the copy has ended");
  }
  if (request.meta.term != 0) group->raft()->note_copier();
  reply.meta.applied = applied(*group->raft()).value;
  // After a catch-up, chunks may be ahead of the log.
  if (request.meta.term == 0)
    reply.meta.applied = std::max(applied(*group->raft()), last_change_bound(*group, request.meta.chunk)).value;
  reply.meta.clients = std::to_underlying(host_.client_load().state());
  co_return reply;
}

}  // namespace cairn::replica
