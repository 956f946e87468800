#include "replica/audit_service.h"

#include <algorithm>
#include <set>
#include <span>
#include <utility>
#include <vector>

#include "base/crc32c.h"
#include "engine/geometry.h"
#include "engine/own_crc.h"
#include "replica/member_tail.h"
#include "replica/peer_repair.h"
#include "replica/peers/stale_pages.h"
#include "replica/small_or_data.h"

namespace cairn::replica {
namespace {

constexpr size_t kChunksPerAuditStep = 256;
constexpr Duration kAuditStepTime = milliseconds(500);
constexpr Duration kAuditSeriesLifetime = seconds(60);
constexpr Duration kFollowerPageTimeout = seconds(2);

bool may_share_units(const engine::ChunkId& a, const engine::ChunkId& b) {
  using control::VersionedChunk;
  return VersionedChunk::is(a) &&
         std::equal(a.bytes.begin(), a.bytes.begin() + offsetof(VersionedChunk, version), b.bytes.begin());
}

// An outdated page that contains its own CRC32C matches too. So the page of a follower that has the chunk's last change
// replaces the offered one, and leaves `unconfirmed`. `group` is used only before the first suspension.
Task<void> prefer_current_pages(GroupHost* host, Group* group, engine::ChunkId chunk, engine::OfferedPages* pages,
                                std::set<uint32_t>* unconfirmed, CancelToken cancel) {
  const RaftLog* log = group->raft();
  const auto stat = group->chunk_stat(chunk);
  if (log == nullptr || !stat) co_return;
  const engine::GroupId id = group->id();
  const ReplicaState& state = log->state();
  srpc::Message<methods::ReplicaReadRequest> request;
  request.meta.group = id.value;
  request.meta.chunk = chunk;
  request.meta.length = engine::kPageBytes;
  request.meta.seen = last_change_bound(*group, chunk).value;
  std::vector<uint32_t> followers = host->map().find_group(id)->members;
  std::erase_if(followers, [&](uint32_t member) {
    const raft::Progress* progress = log->raft().progress(raft::MemberId(member));
    return member == state.self.value || progress == nullptr || progress->silent;
  });
  for (const uint32_t member : followers) {
    request.tail = member_tail(host->map(), id, member);
    const Time deadline = host->loop().now() + kFollowerPageTimeout;
    for (auto& [number, page] : *pages) {
      const auto channel = host->peers()->channel_to(id, raft::MemberId(member));
      if (!channel) break;
      request.meta.offset = number * engine::kPageBytes;
      const auto reply = co_await (*channel)->call<methods::ReplicaRead>(
          srpc::Message<methods::ReplicaReadRequest>(request), {.deadline = deadline, .cancel = cancel});
      if (!reply && reply.code() != Errc::corrupt) break;
      if (!reply || reply->data.size() != engine::kPageBytes || reply->data.slices().size() != 1) continue;
      const mem::Buf& current = reply->data.slices().front();
      if (crc32c(current.bytes()) != crc32c(page.bytes())) continue;
      page = current;
      unconfirmed->erase(number);
    }
  }
}

// Zero without a log, and until the log has covered the changes that were made during a catch-up.
raft::Index consistent_applied_index(const Group& group) {
  const RaftLog* log = group.raft();
  if (log == nullptr) return {};
  const ReplicaState& state = log->state();
  const raft::Index applied = state.of_group(std::max(log->applied_index(), state.begin_local));
  return applied < state.copied_until ? raft::Index() : applied;
}

// The offered entry may be uncommitted, and the term history covers only applied entries.
bool offer_has_last_change(const Group& group, const methods::AuditRequest& offer) {
  const RaftLog* log = group.raft();
  const raft::Index applied(offer.applied);
  return log != nullptr && applied != raft::Index() && applied >= last_change_bound(group, offer.chunk) &&
         applied <= consistent_applied_index(group) &&
         !log->state().terms.excludes(applied, raft::Term(offer.applied_term));
}

// A recovery reuses the indexes of the entries that it has lost, and a new leader those of uncommitted entries. The
// term history may have forgotten which. `offer.index` is known to be committed.
bool offer_may_be_of_lost_entries(const control::ClusterMap& map, const Group& group,
                                  const methods::AuditRequest& offer) {
  const raft::Term term(offer.applied_term);
  const raft::Index applied(offer.applied);
  const TermHistory& terms = group.raft()->state().terms;
  if (applied > raft::Index(offer.index) && !terms.term_at(applied)) return true;
  return term < first_term_after(map.find_group(group.id())->recovered) && !terms.reaches_back_to(applied);
}

Task<Result<mem::BufChain>> encode_corrupt_pages(mem::Pool* pool, std::vector<engine::CorruptPage> corrupt,
                                                 CancelToken cancel) {
  std::vector<methods::AuditedPage> pages;
  pages.reserve(corrupt.size());
  for (const engine::CorruptPage& one : corrupt) pages.push_back({.page = one.page, .crc = one.crc});
  const std::string_view bytes(reinterpret_cast<const char*>(pages.data()), std::span(pages).size_bytes());
  co_return co_await metadata_chain(pool, bytes, mem::Purpose::request, cancel);
}

}  // namespace

void AuditService::register_with(srpc::Server& server) {
  constexpr Duration kSlow = seconds(10);
  server.register_method<methods::AuditChunks>(*this, &AuditService::audit_chunks, {.max_data = 0, .slow_call = kSlow});
  server.register_method<methods::AuditKeys>(*this, &AuditService::audit_keys,
                                             {.max_data = 0, .max_tail = methods::kMaxTail});
  server.register_method<methods::OfferChunk>(
      *this, &AuditService::take_chunk, {.max_concurrent = 2, .max_data = engine::kChunkBytes, .slow_call = kSlow});
  server.register_method<methods::OfferPages>(*this, &AuditService::take_pages,
                                              {.max_concurrent = 2,
                                               .max_data = methods::kMaxOfferedPages * engine::kPageBytes,
                                               .slow_call = kSlow,
                                               .max_tail = methods::kMaxOfferedPages * sizeof(methods::AuditedPage)});
}

Result<Group*> AuditService::find(const methods::AuditRequest& request) const {
  const engine::GroupId id(request.group);
  const control::GroupEntry* entry = host_.map().find_group(id);
  if (entry == nullptr || entry->epoch != request.epoch)
    return Error(Errc::unavailable, "the nodes have different cluster maps");
  Group* group = host_.own_at(id, {.device = request.device, .shard = request.shard});
  if (group == nullptr || !group->shard().health()) return Error(Errc::unavailable, "no remaining copy is available");
  if (!group->replicated()) return group;
  const RaftLog* log = group->raft();
  if (log == nullptr || log->state().copying || log->has_diverged() || (!log->leads() && request.any_replica == 0))
    return Error(Errc::unavailable, "the group has no leader");
  const raft::Index index(request.index);
  if (index != raft::Index() &&
      (index > log->raft().log().last() || log->state().terms.excludes(index, raft::Term(request.term))))
    return Error(Errc::condition_failed, "the group lacks writes that the dropped copy has");
  return group;
}

AuditService::Series AuditService::resume(const methods::AuditRequest& request) {
  const Time now = host_.loop().now();
  std::erase_if(paused_, [now](const auto& item) { return item.second.paused_at + kAuditSeriesLifetime < now; });
  const control::ReplicaEntry place{.device = request.device, .shard = request.shard};
  const auto found = paused_.extract(request.chunk);
  return found && found.mapped().place == place ? std::move(found.mapped()) : Series{.place = place};
}

Task<Result<AuditService::Reply>> AuditService::audit_chunks(srpc::CallContext& context, Request request) {
  CO_TRY(Group * group, find(request.meta));
  CO_TRY(const auto chunks, co_await group->copy_list(request.meta.chunk, kChunksPerAuditStep, context.cancel));
  Series series = resume(request.meta);
  series.verification.yields = true;
  const Time began = context.loop.now();
  Reply reply{.meta = {.chunk = request.meta.chunk}};
  std::vector<engine::CorruptPage> pages;
  for (const engine::ChunkId& chunk : chunks) {
    if (!may_share_units(std::exchange(reply.meta.chunk, chunk), chunk)) series.verification.forget_units();
    CO_TRY(group, find(request.meta));
    const bool has_log = group->raft() != nullptr;
    auto verified = co_await group->verify_chunk(chunk, &series.verification, context.cancel);
    if (verified.code() == Errc::corrupt && has_log) {
      reply.meta.needs_chunk = 1;
      break;
    }
    CO_TRY(pages, std::move(verified));
    if (!pages.empty() || context.loop.now() >= began + kAuditStepTime) break;
  }
  CO_TRY(group, find(request.meta));
  if (chunks.empty()) {
    if (host_.fitness().wiped_devices.contains(request.meta.device)) reply.meta.wiped = 1;
    reply.meta.applied = consistent_applied_index(*group).value;
    co_return reply;
  }
  reply.meta.more = 1;
  series.paused_at = context.loop.now();
  paused_.insert_or_assign(reply.meta.chunk, std::move(series));
  CO_TRY(reply.data, co_await encode_corrupt_pages(&context.pool, std::move(pages), context.cancel));
  co_return reply;
}

Task<Result<AuditService::Reply>> AuditService::audit_keys(srpc::CallContext& context, Request request) {
  CO_TRY(Group * group, find(request.meta));
  CO_TRY(const kv::ScanResult page, co_await group->copy_keys({.begin = std::move(request.tail)}, context.cancel));
  Reply reply;
  if (!page.more) co_return reply;
  reply.meta.more = 1;
  reply.tail = page.items.back().key + '\0';
  if (reply.tail.size() > methods::kMaxTail) co_return Error(Errc::too_large, "a key is too long");
  co_return reply;
}

Task<Result<AuditService::Reply>> AuditService::take_chunk(srpc::CallContext& context, Request request) {
  const engine::ChunkId chunk = request.meta.chunk;
  CO_TRY(Group * group, find(request.meta));
  const bool is_corrupt = co_await group->has_corrupt_map(chunk);
  CO_TRY(group, find(request.meta));
  const auto stat = group->chunk_stat(chunk);
  if (is_corrupt && stat && offer_has_last_change(*group, request.meta)) {
    if (request.data.empty() && stat->size > 0) co_return Reply{.meta = {.chunk = chunk, .needs_chunk = 1}};
    if (offer_may_be_of_lost_entries(host_.map(), *group, request.meta)) unconfirmed_.add(chunk, {0, stat->size});
    const Result<void> restored = co_await group->restore_chunk(chunk, std::move(request.data), context.cancel);
    // To the dropped copy, condition_failed would mean that it has diverged.
    if (!restored) co_return Error(Errc::corrupt, "a chunk can't be restored: " + restored.error().message());
    CO_TRY(group, find(request.meta));
  }
  engine::Verification series;
  CO_TRY(auto pages, co_await group->verify_chunk(chunk, &series, context.cancel));
  Reply reply{.meta = {.chunk = chunk}};
  CO_TRY(reply.data, co_await encode_corrupt_pages(&context.pool, std::move(pages), context.cancel));
  co_return reply;
}

Task<Result<AuditService::Reply>> AuditService::take_pages(srpc::CallContext& context, Request request) {
  std::vector<methods::AuditedPage> listed(request.data.size() / engine::kPageBytes);
  if (request.tail.size() != std::span(listed).size_bytes())
    co_return Error(Errc::invalid_argument, "the list of pages does not match the data");
  // cairn-allow(memcpy): page numbers, not payload
  std::ranges::copy(request.tail, reinterpret_cast<char*>(listed.data()));
  engine::OfferedPages pages;
  std::set<uint32_t> unconfirmed;
  for (size_t i = 0; i < listed.size(); ++i) {
    const mem::BufChain page = request.data.slice(i * engine::kPageBytes, engine::kPageBytes);
    if (listed[i].page >= engine::kPagesPerChunk || page.slices().size() != 1)
      co_return Error(Errc::invalid_argument, "a page is out of range or not contiguous");
    pages[listed[i].page] = page.slices().front();
    unconfirmed.insert(listed[i].page);
  }
  CO_TRY(Group * group, find(request.meta));
  co_await prefer_current_pages(&host_, group, request.meta.chunk, &pages, &unconfirmed, context.cancel);
  CO_TRY(group, find(request.meta));
  // Fragments never change. For an empty page the shard asks the other replicas, and fails if none has it.
  if (!host_.map().is_coded(group->id()) && !offer_has_last_change(*group, request.meta)) {
    for (auto& [number, page] : pages) {
      if (engine::holds_own_crc(page.bytes()) && unconfirmed.erase(number) > 0) page = mem::Buf();
    }
  } else if (group->raft() == nullptr || !offer_may_be_of_lost_entries(host_.map(), *group, request.meta)) {
    unconfirmed.clear();
  }
  // This comes first, because a repair that fails may have stored some of the pages.
  if (!unconfirmed.empty()) {
    const uint32_t first = *unconfirmed.begin();
    unconfirmed_.add(request.meta.chunk,
                     {first * engine::kPageBytes, (*unconfirmed.rbegin() + 1 - first) * engine::kPageBytes});
  }
  CO_TRY(co_await group->repair_chunk(request.meta.chunk, std::move(pages), context.cancel));
  co_return Reply();
}

}  // namespace cairn::replica
