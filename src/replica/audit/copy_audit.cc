#include "replica/copy_audit.h"

#include <algorithm>
#include <span>
#include <utility>

#include "engine/geometry.h"
#include "engine/own_crc.h"
#include "engine/placement_hash.h"
#include "reactor/backoff.h"
#include "replica/audit/page_search.h"
#include "replica/group_host.h"
#include "replica/peers/stale_pages.h"

namespace cairn::replica {
namespace {

constexpr Duration kAuditCallTimeout = seconds(60);
constexpr Duration kAuditProbeTimeout = seconds(2);
constexpr size_t kMostUnrepairedChunks = 256;
// A salvage outlasts an election or a change of the map.
constexpr int kSalvageAttempts = 10;
constexpr Duration kSalvageRetryPause = milliseconds(300);

Error only_wiped_copy_error() { return {Errc::unavailable, "the only verified copy is on a wiped device"}; }

// Names the last applied entry, if the chunk is known to be exactly as that entry left it.
methods::AuditRequest offer_header(const engine::Shard& shard, engine::GroupId group, engine::ChunkId chunk) {
  methods::AuditRequest header{.chunk = chunk};
  const auto stat = shard.stat(chunk);
  if (!stat || stat->group != group) return header;
  const Result<ReplicaState> state = ReplicaState::decode(shard.group_state(group));
  const engine::Index applied = shard.applied_index(group);
  if (!state || applied < std::max(state->begin_local, stat->last_change)) return header;
  if (state->copying) {
    // A replica that is dropped while it runs stops as it would for a catch-up, and then copies nothing.
    const CopyProgress& progress = state->progress;
    const bool is_untouched = applied == state->begin_local && progress.scan != CopyProgress::Scan::chunks &&
                              progress.seen == progress.since && progress.since >= state->copied_until;
    const std::optional<raft::Term> term =
        progress.since == state->begin ? state->begin_term : state->terms.term_at(progress.since);
    if (!is_untouched || !term) return header;
    header.applied = progress.since.value;
    header.applied_term = term->value;
    return header;
  }
  if (state->of_group(applied) < state->copied_until) return header;
  header.applied = state->of_group(applied).value;
  header.applied_term = applied == state->begin_local ? state->begin_term.value : shard.applied_term(group).value;
  return header;
}

// Names the earliest entry for which the header is true, because the latest ones may be uncommitted or lost.
bool rewind_to_last_change(const engine::Shard& shard, engine::GroupId group, methods::AuditRequest& header) {
  const auto stat = shard.stat(header.chunk);
  Result<ReplicaState> state = ReplicaState::decode(shard.group_state(group));
  if (header.applied == 0 || !stat || !state) return false;
  const raft::Index applied(header.applied);
  const uint64_t later_entries = shard.applied_index(group).value - stat->last_change.value;
  raft::Index changed = state->copying ? raft::Index(applied.value - std::min(later_entries, applied.value))
                                       : state->of_group(std::max(stat->last_change, state->begin_local));
  changed = std::max(changed, state->copied_until);
  if (!state->terms.reaches_back_to(changed)) changed = std::max(changed, state->terms.latest().first);
  if (changed >= applied) return false;
  // The stored history may end before the last applied entry.
  state->terms.note(applied, raft::Term(header.applied_term), raft::Index());
  const std::optional<raft::Term> term = state->terms.term_at(changed);
  if (!term) return false;
  header.applied = changed.value;
  header.applied_term = term->value;
  return true;
}

// Where an audit continues that has verified `after`. A copy repairs an unversioned chunk only if it has that chunk, so
// later uploads are skipped: they may arrive faster than they can be verified.
engine::ChunkId skip_new_chunks(const control::ClusterMap& map, const engine::Shard& shard, engine::GroupId group,
                                engine::ChunkId after) {
  constexpr size_t kLookAhead = 1000;
  engine::ChunkId next{.bytes = {engine::kFirstVersionedTag}};
  if (after >= next || shard.stat(after)) return after;
  const std::vector<engine::ChunkId> chunks = shard.list(after, kLookAhead);
  if (chunks.size() == kLookAhead) next = std::min(next, chunks.back());
  const auto stop_at = [&](const engine::ChunkId& chunk) {
    if (chunk > after && chunk < next && map.group_of_chunk(chunk) == group) next = chunk;
  };
  for (const engine::ChunkId& chunk : chunks) stop_at(chunk);
  for (const engine::Entry& entry : shard.recovered()) stop_at(entry.chunk);
  // The listing is exclusive, so subtract one.
  for (size_t i = next.bytes.size(); i > 0; --i) {
    if (next.bytes[i - 1]-- != 0) break;
  }
  return next;
}

}  // namespace

bool CopyAudit::verifiers_remain() const {
  return std::ranges::all_of(progress_.verifiers, [this](const control::ReplicaEntry& place) {
    return std::ranges::count(host_.map().find_group(group_)->replicas, place) > 0;
  });
}

template <typename Method>
Task<Result<CopyAudit::Reply>> CopyAudit::call(Request request, CancelToken token) {
  std::vector<control::ReplicaEntry> places = host_.map().find_group(group_)->replicas;
  if (host_.map().is_coded(group_)) places.resize(1);
  if (!progress_.verifiers.empty()) std::ranges::rotate(places, std::ranges::find(places, progress_.verifiers.back()));
  request.meta.group = group_.value;
  request.meta.epoch = host_.map().find_group(group_)->epoch;
  request.meta.index = options_.index.value;
  request.meta.term = options_.term.value;
  request.meta.any_replica = options_.any_replica ? 1 : 0;
  Result<Reply> reply = Error(Errc::unavailable);
  for (const control::ReplicaEntry& place : places) {
    request.meta.device = place.device;
    request.meta.shard = place.shard;
    CO_TRY(srpc::Channel * channel, host_.peers()->channel_to(place));
    // A call to a dead node lasts until its deadline, which must allow for slow disks. No chunk follows this id.
    Request probe{.meta = request.meta};
    probe.meta.chunk.bytes.fill(0xff);
    reply = co_await channel->call<methods::AuditChunks>(
        std::move(probe), {.deadline = host_.loop().now() + kAuditProbeTimeout, .cancel = token});
    if (reply.code() == Errc::condition_failed) break;
    if (!reply) continue;
    if (passed_wiped_ && (reply->meta.wiped != 0 || reply->meta.applied < passed_wiped_->applied)) {
      reply = only_wiped_copy_error();
      continue;
    }
    if (reply->meta.wiped != 0)
      progress_.wiped = WipedCopy{.epoch = request.meta.epoch, .applied = reply->meta.applied};
    reply = co_await channel->call<Method>(Request(request),
                                           {.deadline = host_.loop().now() + kAuditCallTimeout, .cancel = token});
    if (reply) {
      std::erase(progress_.verifiers, place);
      progress_.verifiers.push_back(place);
    }
    if (reply || reply.code() == Errc::corrupt || reply.code() == Errc::condition_failed) break;
  }
  if (passed_wiped_ && reply.code() == Errc::unavailable) co_return only_wiped_copy_error();
  co_return reply;
}

Result<CopyAudit::Damage> CopyAudit::damage_of(const Reply& reply) {
  std::vector<methods::AuditedPage> pages(reply.data.size() / sizeof(methods::AuditedPage));
  if (std::span(pages).size_bytes() != reply.data.size())
    return Error(Errc::invalid_argument, "the list of corrupt pages is truncated");
  reply.data.copy_metadata_to(std::as_writable_bytes(std::span(pages)));
  return Damage{.chunk = reply.meta.chunk, .pages = std::move(pages), .needs_chunk = reply.meta.needs_chunk != 0};
}

// Returns the damage that is left. The chunk is read only if it would be accepted, because a blocked audit repeats
// this.
Task<Result<CopyAudit::Damage>> CopyAudit::offer_chunk(engine::ChunkId chunk, CancelToken token) {
  Request request{.meta = offer_header(shard_, group_, chunk)};
  Result<Reply> asked = co_await call<methods::OfferChunk>(request, token);
  if (asked.code() == Errc::corrupt && rewind_to_last_change(shard_, group_, request.meta))
    asked = co_await call<methods::OfferChunk>(request, token);
  CO_TRY(Reply reply, std::move(asked));
  if (reply.meta.needs_chunk == 0) co_return damage_of(reply);
  CO_TRY(request.data, co_await shard_.read(chunk, 0, engine::kChunkBytes, token, mem::Purpose::client));
  const uint32_t pages = engine::pages_of(request.data.size());
  CO_TRY(reply, co_await call<methods::OfferChunk>(std::move(request), token));
  if (reply.meta.needs_chunk != 0) co_return Error(Errc::corrupt, "the dropped copy of a chunk is empty");
  repaired_pages_ += pages;
  co_return damage_of(reply);
}

Task<Result<void>> CopyAudit::offer(Damage* damage, CancelToken token) {
  if (damage->needs_chunk) {
    CO_TRY(*damage, co_await offer_chunk(damage->chunk, token));
  }
  // Each repair rewrites the unit, so its pages go into one request.
  static_assert(methods::kMaxOfferedPages % engine::kPagesPerUnit == 0);
  Result<void> outcome;
  for (auto next = damage->pages.begin(); next != damage->pages.end();) {
    Request request{.meta = offer_header(shard_, group_, damage->chunk)};
    const size_t batch = next->page / methods::kMaxOfferedPages;
    for (; next != damage->pages.end() && next->page / methods::kMaxOfferedPages == batch; ++next) {
      bool is_from_chunk = false;
      auto page =
          co_await find_page(&shard_, damage->chunk, {.page = next->page, .crc = next->crc}, &is_from_chunk, token);
      if (!page) outcome = page.error();
      if (!page || page->empty()) continue;
      if (!is_from_chunk && (control::VersionedChunk::is(damage->chunk) || engine::holds_own_crc(page->bytes())))
        request.meta.applied = 0;
      request.data.append(*std::move(page));
      request.tail.append(reinterpret_cast<const char*>(&*next), sizeof *next);
    }
    const size_t count = request.data.size() / engine::kPageBytes;
    if (count == 0) continue;
    auto taken = co_await call<methods::OfferPages>(request, token);
    if (!taken && rewind_to_last_change(shard_, group_, request.meta))
      taken = co_await call<methods::OfferPages>(std::move(request), token);
    if (!taken) outcome = taken.error();
    repaired_pages_ += taken ? count : 0;
  }
  co_return outcome;
}

// A chunk that can't be repaired must not hold up the repair of the others.
Task<Result<void>> CopyAudit::audit_chunks(CancelToken token) {
  Result<void> outcome;
  std::deque<Damage> waiting = std::exchange(progress_.unrepaired, {});
  for (;;) {
    for (; !waiting.empty(); waiting.pop_front()) {
      Result<void> offered = co_await offer(&waiting.front(), token);
      if (offered) continue;
      outcome = std::move(offered);
      progress_.unrepaired.push_back(std::move(waiting.front()));
    }
    if (progress_.chunks_done || progress_.unrepaired.size() >= kMostUnrepairedChunks) co_return outcome;
    CO_TRY(const Reply reply, co_await call<methods::AuditChunks>({.meta = {.chunk = progress_.after}}, token));
    CO_TRY(Damage damage, damage_of(reply));
    waiting.push_back(std::move(damage));
    advancing_ = true;
    progress_.after = skip_new_chunks(host_.map(), shard_, group_, reply.meta.chunk);
    progress_.chunks_done = reply.meta.more == 0;
  }
}

Task<Result<void>> CopyAudit::run(Options options, CancelToken token) {
  // A recovery may reuse indexes, and a new replica may need the wiped one repaired again.
  if (passed_wiped_ && passed_wiped_->epoch != host_.map().find_group(group_)->epoch) {
    passed_wiped_.reset();
    progress_ = {};
  }
  // The wiped copy had the entry in `options`. A follower that lacks it is only behind.
  options_ = passed_wiped_ ? Options{.keys = options.keys, .any_replica = true} : options;
  if (!verifiers_remain()) progress_ = {};
  Result<void> chunks = co_await audit_chunks(token);
  advancing_ = false;
  CO_TRY(std::move(chunks));
  while (options.keys && !progress_.keys_done) {
    Request request;
    request.tail = progress_.next_key;
    CO_TRY(Reply reply, co_await call<methods::AuditKeys>(std::move(request), token));
    progress_.next_key = std::move(reply.tail);
    progress_.keys_done = reply.meta.more == 0;
  }
  if (!verifiers_remain()) co_return Error(Errc::busy, "the verified copy has been dropped too");
  co_return Result<void>();
}

Result<void> CopyAudit::require_durable_copy() {
  if (!progress_.wiped) return {};
  passed_wiped_ = std::exchange(progress_, {}).wiped;
  return only_wiped_copy_error();
}

Task<std::set<engine::GroupId>> groups_of_chunks(GroupHost* host, const engine::Shard* shard,
                                                 std::optional<engine::GroupId> label) {
  constexpr size_t kChunksAtOnce = 1000;
  std::set<engine::GroupId> groups;
  for (auto chunks = shard->list({}, kChunksAtOnce); !chunks.empty();
       chunks = shard->list(chunks.back(), kChunksAtOnce)) {
    for (const engine::ChunkId& chunk : chunks) {
      const std::optional<engine::ChunkStat> stat = shard->stat(chunk);
      if (stat && (!label || stat->group == *label)) groups.insert(host->map().group_of_chunk(chunk));
    }
    co_await host->loop().yield();
  }
  co_return groups;
}

Task<Result<void>> salvage_pages(GroupHost* host, engine::Shard* shard, uint64_t* repaired_pages, CancelToken token) {
  Result<void> outcome;
  std::set<engine::GroupId> groups = co_await groups_of_chunks(host, shard, std::nullopt);
  for (const engine::Entry& entry : shard->recovered()) {
    if (!entry.chunk.is_zero()) groups.insert(host->map().group_of_chunk(entry.chunk));
  }
  for (const engine::GroupId group : groups) {
    if (host->map().is_coded(group)) continue;
    CopyAudit audit(*host, *shard, group);
    int attempts_left = outcome ? kSalvageAttempts : 1;
    Result<void> done = co_await retry(
        host->loop(), {kSalvageRetryPause}, Time::never(), token, [&] { return audit.run({}, token); },
        [&](Errc) { return --attempts_left > 0; });
    *repaired_pages += audit.repaired_pages();
    if (!done && token.cancelled()) co_return done;
    if (outcome) outcome = std::move(done);
  }
  co_return outcome;
}

}  // namespace cairn::replica
