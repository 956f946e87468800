#include "erasure/fragment_client.h"

#include <algorithm>
#include <type_traits>

#include "base/reason.h"
#include "client/backlogs.h"
#include "client/outages.h"
#include "client/srpc_client_call.h"
#include "engine/overload.h"
#include "mem/checksums.h"
#include "reactor/deadline.h"
#include "replica/small_or_data.h"

namespace cairn::erasure {
namespace {

// Long enough for a split, or for a new map to reach a node.
constexpr Duration kRefusalTimeout = seconds(10);
constexpr Duration kLongestRefusalPause = milliseconds(50);
constexpr Duration kProbeTimeout = seconds(1);
constexpr Duration kUpFor = seconds(1);
constexpr Duration kDownFor = milliseconds(500);
constexpr Duration kSlowFor = seconds(5);
constexpr uint32_t kMaxMapChanges = 16;

bool is_out_of_order(Errc code) {
  return code == Errc::closed || code == Errc::device_fenced || code == Errc::io_error;
}

srpc::Message<methods::FragmentRequest> request_for(engine::ChunkId chunk, engine::Extent range = {},
                                                    Use use = Use::client) {
  srpc::Message<methods::FragmentRequest> request;
  request.meta.chunk = chunk;
  request.meta.offset = range.offset;
  request.meta.length = range.length;
  request.meta.use = use;
  return request;
}

Result<std::vector<engine::ChunkId>> ids_in(const mem::BufChain& bytes) {
  if (bytes.size() % sizeof(engine::ChunkId) != 0) return Error(Errc::protocol_error, "a list of chunks is truncated");
  std::vector<engine::ChunkId> ids(bytes.size() / sizeof(engine::ChunkId));
  bytes.copy_metadata_to(std::as_writable_bytes(std::span(ids)));
  return ids;
}

Task<void> store_result(const std::function<Task<Result<void>>(uint32_t)>* call, uint32_t position,
                        Result<void>* result) {
  *result = co_await (*call)(position);
}

}  // namespace

Holder owner_of(const control::ClusterMap& map, engine::GroupId group) {
  const control::GroupEntry& entry = map.groups.at(group.value);
  return {.group = group, .place = entry.replicas.front(), .epoch = entry.epoch};
}

std::optional<Holder> source_of(const control::ClusterMap& map, engine::GroupId group) {
  const control::GroupEntry& entry = map.groups.at(group.value);
  if (entry.replicas.size() < 2) return std::nullopt;
  return Holder{.group = group, .place = entry.replicas.back(), .epoch = entry.epoch};
}

bool has_lost_fragments(const control::ClusterMap& map, engine::GroupId group) {
  return std::ranges::any_of(control::set_of(map, group),
                             [&](engine::GroupId one) { return map.groups[one.value].lost_chunks != 0; });
}

const control::ClusterMap& FragmentClient::map() const { return client_.map(); }

template <typename M>
Task<Result<mem::BufChain>> FragmentClient::call_at(Holder holder, Request request, CallContext context) {
  request.meta.group = holder.group.value;
  request.meta.shard = holder.place.shard;
  request.meta.device = holder.place.device;
  request.meta.epoch = holder.epoch;
  constexpr bool kServesClients =
      client::kIsAnyOf<M, methods::FragmentWrite, methods::FragmentRead, methods::FragmentNote>;
  const bool is_for_client = std::is_same_v<M, methods::FragmentRead> && request.meta.use == Use::client;
  const size_t reply_bytes = is_for_client ? uint32_t{request.meta.length} : 0;
  Time give_up = std::min(context.deadline, loop_.now() + kRefusalTimeout);
  bool has_reconnected = false;
  for (Duration pause = milliseconds(1);; pause = std::min(pause * 2, kLongestRefusalPause)) {
    auto reply = co_await client_.call_place<M>(holder.place, request, context, reply_bytes);
    if (std::is_same_v<M, methods::FragmentRead> && reply && !reply->tail.empty())
      client_.note_source_load(static_cast<uint8_t>(reply->tail.front()));
    if (reply) co_return std::move(reply->data);
    if (map().groups[holder.group.value].epoch != holder.epoch)
      co_return Error(Errc::stale_epoch, "the position has changed");
    const bool is_queued =
        (reply.reason() == Reason::queue_full || (kServesClients && reply.code() == Errc::timed_out)) &&
        !context.cancel.cancelled() && client_.has_backlog_at(holder.place);
    if (is_queued || engine::is_overload(reply.error())) {
      context.deadline = context.last_deadline();  // The client limits each attempt.
      give_up = std::min(context.deadline, loop_.now() + kRefusalTimeout);
    }
    const bool again = is_queued || client::is_refused(reply.code()) ||
                       (reply.code() == Errc::closed && !std::exchange(has_reconnected, true));
    if (!again || loop_.now() + pause >= give_up) {
      if (is_out_of_order(reply.code())) mark_down(holder.place);
      co_return std::move(reply).error();
    }
    CO_TRY(co_await loop_.sleep(pause, context.cancel));
  }
}

template <typename M>
Task<Result<void>> FragmentClient::call_owner(Request request, CallContext context) {
  for (uint32_t changes = 0;; ++changes) {
    const Holder owner = owner_of(map(), map().group_of_chunk(request.meta.chunk));
    const auto reply = co_await call_at<M>(owner, request, context);
    if constexpr (std::is_same_v<M, methods::FragmentWrite>) note_write(owner.place, reply.code());
    if (reply) co_return Result<void>();
    if (reply.code() != Errc::stale_epoch || map().groups[owner.group.value].epoch == owner.epoch ||
        changes == kMaxMapChanges)
      co_return reply.error();
  }
}

Task<Result<void>> FragmentClient::write(engine::ChunkId fragment, mem::BufChain bytes, CallContext context) {
  Request request = request_for(fragment);
  mem::note_checksums(bytes);
  request.data = std::move(bytes);
  return call_owner<methods::FragmentWrite>(std::move(request), context);
}

Task<Result<void>> FragmentClient::remove(engine::ChunkId fragment, CallContext context) {
  CO_TRY(co_await call_owner<methods::FragmentDelete>(request_for(fragment), context));
  // A set that has lost fragments copies whatever its sources have. If this fails, that leaves an orphan.
  // With m >= k and m failed positions, a fragment left on a source looks like the rest of an acknowledged stripe.
  const std::optional<Holder> source = source_of(map(), map().group_of_chunk(fragment));
  const control::ErasureCode code = map().code_of(control::pool_of(fragment));
  const bool may_block_rebuild = code.parity >= code.data;
  if (source && (may_block_rebuild || has_lost_fragments(map(), source->group)) && !fails_probes(*source))
    (void)co_await call_at<methods::FragmentDelete>(*source, request_for(fragment), context);
  co_return Result<void>();
}

Task<Result<void>> FragmentClient::repair(engine::ChunkId fragment, CallContext context) {
  return call_owner<methods::FragmentRepair>(request_for(fragment), context);
}

Task<Result<void>> FragmentClient::note(engine::ChunkId fragment, Positions lacking, CallContext context) {
  return call_owner<methods::FragmentNote>(request_for(fragment, {.length = lacking}), context);
}

Task<Result<mem::BufChain>> FragmentClient::read_at(Holder holder, engine::ChunkId fragment, engine::Extent range,
                                                    Use use, CallContext context) {
  return call_at<methods::FragmentRead>(holder, request_for(fragment, range, use), context);
}

Task<Result<mem::BufChain>> FragmentClient::read(engine::ChunkId fragment, engine::Extent range, Use use,
                                                 CallContext context) {
  for (uint32_t changes = 0;; ++changes) {
    const engine::GroupId group = map().group_of_chunk(fragment);
    const Holder owner = owner_of(map(), group);
    const std::optional<Holder> source = source_of(map(), group);
    Result<mem::BufChain> bytes = co_await read_at(owner, fragment, range, use, context);
    if (!bytes && source && bytes.code() != Errc::stale_epoch) {
      Result<mem::BufChain> older = co_await read_at(*source, fragment, range, use, context);
      if (older.code() != Errc::not_found) bytes = std::move(older);
    }
    if (bytes && bytes->size() > range.length)
      co_return Error(Errc::protocol_error, "fragment_read: the response has more bytes than requested");
    if (bytes.code() != Errc::stale_epoch || map().groups[group.value].epoch == owner.epoch ||
        changes == kMaxMapChanges)
      co_return bytes;
  }
}

Task<Result<std::vector<engine::ChunkId>>> FragmentClient::list(Holder holder, engine::ChunkId after, uint32_t limit,
                                                                CallContext context) {
  CO_TRY(const mem::BufChain bytes,
         co_await call_at<methods::FragmentList>(holder, request_for(after, {.length = limit}, Use::rebuild), context));
  co_return ids_in(bytes);
}

Task<Result<std::vector<engine::ChunkId>>> FragmentClient::corrupt_chunks(control::ReplicaEntry place,
                                                                          CallContext context) {
  Request request = request_for({}, {}, Use::rebuild);
  request.meta.device = place.device;
  request.meta.shard = place.shard;
  CO_TRY(const auto reply, co_await client_.call_place<methods::CorruptChunks>(place, std::move(request), context, 0));
  co_return ids_in(reply.data);
}

Task<std::set<engine::ChunkId>> FragmentClient::all_corrupt_chunks(CancelToken cancel) {
  std::set<engine::ChunkId> found;
  std::set<Id128> silent_nodes;
  for (const std::vector devices = map().devices; const control::DeviceEntry& device : devices) {
    for (uint32_t shard = 0; shard < device.shards && !silent_nodes.contains(device.node); ++shard) {
      const auto chunks =
          co_await corrupt_chunks({.device = device.id, .shard = shard},
                                  {.deadline = loop_.now() + client::Outages::kProbeTimeout, .cancel = cancel});
      if (client::is_unreachable(chunks.code())) silent_nodes.insert(device.node);
      if (!chunks) break;
      found.insert(chunks->begin(), chunks->end());
    }
  }
  co_return found;
}

Task<Result<void>> FragmentClient::check(Holder holder, std::vector<engine::ChunkId> stripes, methods::Doubt doubt,
                                         CallContext context) {
  Request request = request_for({}, {.length = std::to_underlying(doubt)}, Use::rebuild);
  const std::string_view ids(reinterpret_cast<const char*>(stripes.data()), stripes.size() * sizeof(engine::ChunkId));
  CO_TRY(request.data, co_await replica::metadata_chain(&pool_, ids, mem::Purpose::request, context.cancel));
  CO_TRY(co_await call_at<methods::FragmentCheck>(holder, std::move(request), context));
  co_return Result<void>();
}

Task<Result<mem::BufChain>> FragmentClient::signatures(Holder holder, std::vector<engine::ChunkId> stripes,
                                                       engine::IfUnsigned if_unsigned, CallContext context) {
  Request request = request_for({}, {.length = std::to_underlying(if_unsigned)}, Use::rebuild);
  const std::string_view ids(reinterpret_cast<const char*>(stripes.data()), stripes.size() * sizeof(engine::ChunkId));
  CO_TRY(request.data, co_await replica::metadata_chain(&pool_, ids, mem::Purpose::request, context.cancel));
  CO_TRY(mem::BufChain reply, co_await call_at<methods::FragmentSign>(holder, std::move(request), context));
  if (!reply.empty() && reply.size() != stripes.size() * sizeof(methods::SignatureEntry))
    co_return Error(Errc::protocol_error, "fragment_sign: the response does not have one signature for each stripe");
  co_return reply;
}

Task<Result<void>> FragmentClient::decode_at(Holder holder, engine::ChunkId fragment, CallContext context) {
  CO_TRY(co_await call_at<methods::FragmentDecode>(holder, request_for(fragment, {}, Use::rebuild), context));
  co_return Result<void>();
}

Task<Result<void>> FragmentClient::offer(Holder holder, engine::ChunkId fragment, mem::BufChain bytes,
                                         CallContext context) {
  Request request = request_for(fragment, {}, Use::rebuild);
  mem::note_checksums(bytes);
  request.data = std::move(bytes);
  CO_TRY(co_await call_at<methods::FragmentOffer>(holder, std::move(request), context));
  co_return Result<void>();
}

Task<FragmentClient::Results> FragmentClient::for_each(Positions positions,
                                                       std::function<Task<Result<void>>(uint32_t)> call) {
  Results results;
  Scope calls(loop_);
  for (uint32_t position = 0; position < results.size(); ++position) {
    if ((positions & position_bit(position)) != 0) calls.spawn(&store_result, &call, position, &results[position]);
  }
  co_await calls.join();
  co_return results;
}

void FragmentClient::note_write(const control::ReplicaEntry& place, Errc outcome) {
  if (outcome == Errc::corrupt) mark_down(place);
  if (outcome != Errc::ok) return;
  Health& health = health_of(place);
  health.down = false;
  health.probe_at = loop_.now() + kUpFor;
}

void FragmentClient::mark_down(const control::ReplicaEntry& place) {
  Health& health = health_of(place);
  health.probe_at = loop_.now() + kDownFor;
  if (std::exchange(health.down, true)) return;
  // A device or node takes many places with it.
  for (auto& [key, other] : places_) {
    if (!other.down) other.probe_at = Time{INT64_MIN};
  }
}

void FragmentClient::mark_slow(const control::ReplicaEntry& place) {
  health_of(place).slow_until = loop_.now() + kSlowFor;
}

void FragmentClient::probe_if_stale(const Holder& holder, Health& health) {
  if (health.probing || loop_.now() < health.probe_at || probes_.token().cancelled()) return;
  health.probing = true;
  probes_.spawn(&FragmentClient::probe, this, holder);
}

Task<void> FragmentClient::probe(Holder holder) {
  const CallContext context{.deadline = loop_.now() + kProbeTimeout, .cancel = probes_.token()};
  const Errc outcome =
      (co_await call_at<methods::FragmentProbe>(holder, request_for({}, {}, Use::rebuild), context)).code();
  // A probe waits in its channel behind the fragments for busy disks. A failed device refuses writes itself.
  const bool is_queued = (outcome == Errc::timed_out || outcome == Errc::busy) && client_.has_backlog_at(holder.place);
  // After a change of the map, whoever waits probes the new owner.
  if (outcome == Errc::ok || is_queued) {
    note_write(holder.place, Errc::ok);
  } else if (map().groups[holder.group.value].epoch == holder.epoch) {
    mark_down(holder.place);
  }
  health_of(holder.place).probing = false;
  probed_.set();
  probed_.reset();
}

bool FragmentClient::is_down(const Holder& holder) {
  Health& health = health_of(holder.place);
  if (health.down) probe_if_stale(holder, health);
  return health.down;
}

bool FragmentClient::fails_probes(const Holder& holder) {
  probe_if_stale(holder, health_of(holder.place));
  return is_down(holder);
}

bool FragmentClient::is_doubtful(engine::GroupId group) {
  const Holder owner = owner_of(map(), group);
  if (is_down(owner)) return true;
  if (Health& health = health_of(owner.place); loop_.now() < health.slow_until) {
    probe_if_stale(owner, health);  // A failed device takes long over each read, and refuses a probe at once.
    return true;
  }
  if (!map().groups[group.value].rebuilding) return false;
  const std::optional<Holder> source = source_of(map(), group);
  return !source || is_down(*source);
}

Task<bool> FragmentClient::have_writable(std::vector<engine::ChunkId> stripes, uint32_t needed, CancelToken cancel) {
  Deadline until(loop_, loop_.now() + kProbeTimeout * 2, cancel);
  for (;;) {
    bool undecided = false;
    for (const engine::ChunkId& stripe : stripes) {
      uint32_t up = 0;
      uint32_t probing = 0;
      for (uint32_t position = 0; position < map().code_of(control::pool_of(stripe)).width(); ++position) {
        const Holder owner = owner_of(map(), map().group_of_chunk(control::fragment_of(stripe, position)));
        Health& health = health_of(owner.place);
        const bool was_down = health.down;
        probe_if_stale(owner, health);
        // Waiting for a place that was down would delay every upload while it is.
        if (!was_down && health.probing) ++probing;
        if (!health.down && !health.probing) ++up;
      }
      if (up + probing < needed) co_return false;
      undecided |= up < needed;
    }
    if (!undecided) co_return true;
    if (!co_await probed_.wait(until.token())) co_return false;
  }
}

bool FragmentClient::all_have_writable(control::PoolId pool, uint32_t needed) {
  if (std::ranges::none_of(places_, [](const auto& place) { return place.second.down; })) return true;
  const control::PoolEntry& entry = map().pools.at(pool.value);
  uint32_t up = 0;
  for (const engine::GroupId group : entry.groups) {
    up += is_down(owner_of(map(), group)) ? 0 : 1;
    if (map().groups[group.value].position + 1 == entry.code.width() && std::exchange(up, 0) < needed) return false;
  }
  return true;
}

}  // namespace cairn::erasure
