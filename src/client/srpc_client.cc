#include "client/srpc_client.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstring>

#include "base/log.h"
#include "client/srpc_client_call.h"
#include "engine/overload.h"
#include "reactor/deadline.h"
#include "replica/kv_frames.h"
#include "replica/leader_hint.h"
#include "replica/methods.h"
#include "replica/small_or_data.h"

namespace cairn::client {

namespace methods = replica::methods;
static_assert(Client::kMaxKeyBytes == methods::kMaxKeyBytes);

namespace {

// For a node that doesn't answer, when others may.
constexpr Duration kConnectWait = milliseconds(300);

}  // namespace

SrpcClient::Metrics::Metrics(Registry& registry)
    : retries(registry.counter("client_retries_total", "Calls retried after a refusal or a lost connection")),
      map_updates(registry.counter("client_map_updates_total", "Cluster map updates applied")),
      own_chunks(registry.counter("client_own_chunks_total",
                                  "Chunk reads and writes served by the local reactor, without an RPC")),
      other_chunks(registry.counter("client_other_chunks_total", "Chunk reads and writes that needed an RPC")),
      resolved(registry.counter("client_resolved_writes_total",
                                "Writes whose response was lost and whose outcome was then resolved")),
      unresolved(registry.counter("client_unresolved_writes_total",
                                  "Writes whose response was lost and whose outcome stayed unknown")) {}

SrpcClient::SrpcClient(Context context, control::ClusterMap map, Options options)
    : context_(context),
      map_(std::move(map)),
      options_(options),
      metrics_(context.registry),
      routes_({context.loop, context.registry, context.connectors, map_, options.keys,
               context.own_groups == nullptr ? options.suspects : &context.own_groups->fitness().suspects},
              context.client_id),
      idle_(context.loop) {
  ASSERT(map_.group_count() > 0);
  ASSERT(options_.lost_tries > 0);
}

SrpcClient::~SrpcClient() { ASSERT(own_calls_ == 0); }

Task<void> SrpcClient::close() {
  closing_ = true;
  if (fetching_) co_await fetching_->close();
  co_await routes_.close();
  while (own_calls_ > 0) {
    idle_.reset();
    (void)co_await idle_.wait();
  }
}

SrpcClient::OwnCall::OwnCall(SrpcClient& client, const replica::Group& group, const CallContext& context)
    : client_(client),
      deadline_(client.context_.loop, client.deadline_of(context), context.cancel),
      timer_(client.context_.own_groups->client_load(), !context.background) {
  ++client.own_calls_;
  replica::GroupHost& host = *client.context_.own_groups;
  context.background ? host.background().note(host.load_of(group)) : host.client_load().count_request();
  client.metrics_.own_chunks.add();
}

replica::Group* SrpcClient::own_group(engine::GroupId group, const CallContext& context) const {
  if (context_.own_groups == nullptr || closing_ || context.trace.is_set()) return nullptr;
  replica::Group* own = context_.own_groups->own(group);
  if (own == nullptr || !own->serves_here()) return nullptr;
  // In a cluster, the host refuses a group without a log while its state may be outdated.
  return own->replicated() || !map_.is_cluster() || context_.own_groups->find(group) ? own : nullptr;
}

SrpcClient::Leadership SrpcClient::leadership_of(engine::ChunkId chunk) {
  Leadership found{.group = group_of_chunk(chunk)};
  if (const control::GroupEntry* entry = map_.find_group(found.group)) found.epoch = entry->epoch;
  if (const replica::Group* own = own_group(found.group, {})) found.own_term = own->leader_hint().term.value;
  const Result<Routes::Target> target = routes_.target(found.group);
  found.latest_term = std::max<uint64_t>(found.own_term, target ? target->leader.term.value : 0);
  return found;
}

void SrpcClient::note_source_load(uint32_t load) {
  if (context_.own_groups != nullptr) context_.own_groups->background().note(load);
}

Task<Result<void>> SrpcClient::await_turn(uint64_t bytes, CancelToken cancel) {
  return context_.own_groups != nullptr
             ? context_.own_groups->background().admit(bytes, cancel, engine::BackgroundPace::Work::other)
             : Client::await_turn(bytes, cancel);
}

uint32_t SrpcClient::background_piece_bytes() {
  return context_.own_groups != nullptr ? context_.own_groups->background().piece_bytes()
                                        : Client::background_piece_bytes();
}

void SrpcClient::set_map(control::ClusterMap map) {
  if (map.epoch <= map_.epoch) return;
  ASSERT(map.group_count() >= map_.group_count());
  map_ = std::move(map);
  routes_.map_changed();
  local_reads_.map_changed();
  metrics_.map_updates.add();
}

void SrpcClient::take_map(const mem::BufChain& bytes, srpc::Channel* server) {
  if (!bytes.empty()) {
    auto map = control::apply_update(map_, replica::metadata_bytes(bytes));
    if (map.code() != Errc::condition_failed) return take_map(std::move(map));
  }
  if (closing_ || (fetching_ && fetching_->running() > 0)) return;
  fetching_.emplace(context_.loop).spawn(&SrpcClient::fetch_map, this, server);
}

void SrpcClient::take_map(Result<std::optional<control::ClusterMap>> map) {
  if (map && !*map) return;
  if (map && (*map)->cluster == map_.cluster) return set_map(**std::move(map));
  LOG(warn, "a server sent a cluster map that can't be used: {}",
      map ? std::string("it belongs to another cluster") : map.error().to_string());
}

// The next call that is refused tries again.
Task<void> SrpcClient::fetch_map(srpc::Channel* server) {
  auto map = co_await replica::fetch_map(server, &map_, fetching_->token());
  if (map || map.code() == Errc::corrupt) take_map(std::move(map));
}

std::vector<engine::GroupId> SrpcClient::all_groups() const {
  std::vector<engine::GroupId> all;
  all.reserve(map_.group_count());
  for (uint32_t group = 0; group < map_.group_count(); ++group) all.emplace_back(group);
  return all;
}

Task<Result<void>> SrpcClient::connect(srpc::Channel* channel, Time deadline, CancelToken cancel) {
  Deadline soon(context_.loop, std::min(deadline, context_.loop.now() + kConnectWait), cancel);
  const std::string address = channel->address();  // the channel may be gone afterwards
  Result<void> connected = co_await channel->wait_attempt(soon.token());
  if (connected) co_return connected;
  if (cancel.cancelled()) co_return Error(cancel.reason());
  // Nothing was sent.
  co_return Error(Errc::unavailable, fmt::format("no connection to {}: {}", address, connected.error().to_string()));
}

Task<Result<mem::BufChain>> SrpcClient::reply_memory(size_t bytes, Time* deadline, CallContext context) {
  for (const uint64_t life = life_;;) {
    const Time asked_at = context_.loop.now();
    Deadline until(context_.loop, *deadline, context.cancel);
    auto taken = co_await context_.pool.alloc_chain(bytes, mem::Purpose::client, until.token());
    if (context_.loop.now() > asked_at) *deadline = renewed(*deadline, context);
    if (taken.code() != Errc::timed_out || context.cancel.cancelled() || context_.loop.now() >= *deadline)
      co_return taken;
    if (closing_ || life != life_) co_return Error(Errc::closed, "the client was closed during the call");
  }
}

Result<srpc::Channel*> SrpcClient::channel_at(const control::ReplicaEntry& place) {
  if (closing_) return Error(Errc::closed, "the client is closed");
  if (!map_.locate(place)) return Error(Errc::stale_epoch, "the device has left the cluster map");
  return routes_.channel_to(place);
}

control::ReplicaEntry SrpcClient::place_of(engine::GroupId group, const Routes::Target& target) const {
  const control::GroupEntry* entry = map_.find_group(group);
  if (entry == nullptr) return {};
  if (!entry->replicated()) return entry->replicas.front();
  const auto found = std::ranges::find(entry->members, target.leader.leader.value);
  if (found == entry->members.end()) return {};
  return entry->replicas[static_cast<size_t>(found - entry->members.begin())];
}

std::optional<Client::Leader> SrpcClient::presumed_leader(engine::GroupId group) {
  const auto location = map_.locate(leader_place_of(group));
  return location ? std::optional(Leader{location->node, location->poll_group}) : std::nullopt;
}

control::ReplicaEntry SrpcClient::leader_place_of(engine::GroupId group) {
  // Calls to an own group use no route, so that may name an earlier leader.
  if (const replica::Group* own = own_group(group, {})) return place_of(group, {.leader = own->leader_hint()});
  const Result<Routes::Target> target = routes_.target(group);
  return target ? place_of(group, *target) : control::ReplicaEntry{};
}

void SrpcClient::note_overload(const control::ReplicaEntry& place) {
  overloaded_at_ = context_.loop.now();
  backlogs_.note_progress(place, overloaded_at_);
}

bool SrpcClient::note_failure(engine::GroupId group, const Routes::Target& target, const Error& error,
                              const srpc::ErrorDetail& detail) {
  if (engine::is_overload(error)) note_overload(place_of(group, target));
  const Errc code = error.code();
  if (code == Errc::stale_epoch) {
    const uint64_t before = map_.epoch;
    take_map(detail.data, target.channel);
    if (map_.epoch > before) return is_replicated(group);
  } else if (code != Errc::unavailable && code != Errc::closed) {
    return false;
  }
  if (!is_replicated(group)) return false;
  return routes_.failed(group, target, replica::hint_of(error));
}

Task<Result<mem::BufChain>> SrpcClient::chunk_read(engine::ChunkId chunk, uint32_t offset, uint32_t length,
                                                   CallContext context) {
  if (replica::Group* own = own_group_of(chunk, context)) {
    OwnCall call(*this, *own, context);
    auto data = co_await own->chunk_read(chunk, offset, length, call.token(), mem::Purpose::client,
                                         context.background ? engine::IoClass::internal : engine::IoClass::client);
    if (!is_refused(data.code())) co_return data;
  }
  metrics_.other_chunks.add();
  srpc::Message<methods::ChunkReadRequest> request;
  request.meta.chunk = chunk;
  request.meta.offset = offset;
  request.meta.length = length;
  if (local_reads_.is_worthwhile(chunk, length)) {
    context.time_out_unless_overloaded(deadline_of(context));
    const uint64_t life = life_;
    CO_TRY(const auto index,
           co_await call<methods::ChunkReadIndex>(group_of_chunk(chunk), &request, Repeat::always, context));
    if (auto data = co_await local_reads_.read({request.meta, index.meta}, context)) co_return *std::move(data);
    if (life != life_) co_return Error(Errc::closed, "the client was closed during the call");
  }
  CO_TRY(auto reply,
         co_await call<methods::ChunkRead>(group_of_chunk(chunk), &request, Repeat::always, context, length));
  if (reply.data.size() > length)
    co_return Error(Errc::protocol_error, "chunk_read: the response has more bytes than requested");
  co_return std::move(reply.data);
}

Task<Result<uint64_t>> SrpcClient::chunk_units(engine::ChunkId chunk, CallContext context) {
  srpc::Message<methods::ChunkDeleteRequest> request;
  request.meta.chunk = chunk;
  CO_TRY(const auto reply,
         co_await call<methods::ChunkUnits>(group_of_chunk(chunk), &request, Repeat::always, context));
  co_return reply.meta.units.get();
}

Task<Result<std::vector<engine::ChunkId>>> SrpcClient::chunk_list(engine::GroupId group, engine::ChunkId after,
                                                                  size_t limit, CallContext context) {
  srpc::Message<methods::ChunkListRequest> request;
  request.meta.after = after;
  request.meta.limit = static_cast<uint32_t>(std::min<size_t>(limit, UINT32_MAX));
  CO_TRY(auto reply, co_await call<methods::ChunkList>(group, &request, Repeat::always, context));
  if (reply.data.size() != uint64_t{reply.meta.count} * sizeof(Id128)) {
    co_return Error(Errc::protocol_error, "chunk_list: the count doesn't match the data");
  }
  std::vector<engine::ChunkId> ids(reply.meta.count);
  reply.data.copy_metadata_to(std::as_writable_bytes(std::span(ids)));
  co_return ids;
}

Task<Result<std::optional<std::string>>> SrpcClient::kv_get(engine::GroupId group, std::string key,
                                                            CallContext context) {
  if (key.size() > kMaxKeyBytes) co_return Error(Errc::too_large, "the key exceeds the size limit");
  srpc::Message<methods::GroupOnly> request;
  request.tail = std::move(key);
  CO_TRY(auto reply, co_await call<methods::KvGet>(group, &request, Repeat::always, context));
  if (reply.meta.found == 0) co_return std::optional<std::string>();
  const size_t bytes = reply.meta.bytes;
  std::string value = replica::take_small_or_data(reply);
  if (value.size() != bytes) co_return Error(Errc::protocol_error, "kv_get: the length doesn't match");
  co_return std::optional<std::string>(std::move(value));
}

Task<Result<kv::ScanResult>> SrpcClient::kv_scan(engine::GroupId group, kv::ScanOptions options, CallContext context) {
  if (options.begin.size() > kMaxKeyBytes || options.end.size() > kMaxKeyBytes) {
    co_return Error(Errc::too_large, "the key exceeds the size limit");
  }
  srpc::Message<methods::KvScanRequest> request;
  request.meta.max_items = static_cast<uint32_t>(std::min<size_t>(options.max_items, UINT32_MAX));
  request.meta.max_bytes = static_cast<uint32_t>(std::min<size_t>(options.max_bytes, UINT32_MAX));
  request.meta.begin_bytes = static_cast<uint16_t>(options.begin.size());
  request.meta.keys_only = options.keys_only ? 1 : 0;
  request.meta.reverse = options.reverse ? 1 : 0;
  request.tail = std::move(options.begin) + options.end;
  Result<srpc::Message<methods::KvItemsReply>> answer = Error(Errc::unsupported);
  const kv::Delimiter& delimiter = options.delimiter;
  if (!delimiter.text.empty() && delimiter.text.size() <= methods::KvFolderScan::kMaxDelimiterBytes) {
    const methods::KvScanRequest& plain = request.meta;
    srpc::Message<methods::KvFolderScanRequest> folders{
        .meta = {plain.group, plain.max_items, plain.max_bytes, plain.begin_bytes, plain.keys_only, plain.reverse,
                 static_cast<uint16_t>(delimiter.text.size()), static_cast<uint16_t>(delimiter.from),
                 static_cast<uint16_t>(delimiter.suffix_bytes)},
        .tail = delimiter.text + request.tail};
    answer = co_await call<methods::KvFolderScan>(group, &folders, Repeat::always, context);
  }
  // A leader of the previous release returns all keys, of which the caller skips the same.
  if (answer.code() == Errc::unsupported)
    answer = co_await call<methods::KvScan>(group, &request, Repeat::always, context);
  CO_TRY(auto reply, std::move(answer));
  const std::string bytes = replica::take_small_or_data(reply);
  if (bytes.size() != reply.meta.bytes) co_return Error(Errc::protocol_error, "kv_scan: the length doesn't match");
  CO_TRY(kv::ScanResult result, replica::decode_items(bytes, reply.meta.count));
  result.more = reply.meta.more != 0;
  // Callers go on behind the last item.
  if (result.more && result.items.empty())
    co_return Error(Errc::protocol_error, "kv_scan: an empty page is marked as having more items");
  co_return result;
}

Task<Result<void>> SrpcClient::lease_renew(engine::GroupId group, Id128 what, Duration ttl, CallContext context) {
  srpc::Message<methods::LeaseRenewRequest> request;
  request.meta.what = what;
  request.meta.milliseconds = static_cast<uint32_t>(ttl.ms());
  CO_TRY(co_await call<methods::LeaseRenew>(group, &request, Repeat::always, context));
  co_return Result<void>{};
}

Task<Result<Client::LeaseCheck>> SrpcClient::lease_check(engine::GroupId group, std::vector<Id128> what,
                                                         CallContext context) {
  LeaseCheck check{.held = {}, .memory = seconds(1'000'000'000)};
  for (size_t at = 0; at < what.size();) {
    const size_t count = std::min(what.size() - at, methods::LeaseCheck::kMaxIds);
    srpc::Message<methods::GroupOnly> request;
    request.tail.assign(reinterpret_cast<const char*>(&what[at]), count * sizeof(Id128));
    CO_TRY(auto reply, co_await call<methods::LeaseCheck>(group, &request, Repeat::always, context));
    if (reply.tail.size() != count) co_return Error(Errc::protocol_error, "lease_check: the count doesn't match");
    for (const char held : reply.tail) check.held.push_back(held != '\0');
    const auto ms = static_cast<int64_t>(std::min<uint64_t>(reply.meta.milliseconds, INT64_MAX / 1'000'000));
    check.memory = std::min(check.memory, milliseconds(ms));
    at += count;
  }
  co_return check;
}

Task<Result<SrpcClient::GroupReport>> SrpcClient::group_status(engine::GroupId group, CallContext context) {
  srpc::Message<methods::GroupOnly> request;
  CO_TRY(auto reply, co_await call<methods::GroupStatusMethod>(group, &request, Repeat::always, context));
  GroupReport report{.leads = reply.meta.leads != 0,
                     .term = reply.meta.term,
                     .last_index = reply.meta.last_index,
                     .applied_index = reply.meta.applied_index,
                     .health = {}};
  const Errc health = errc_from_wire(reply.meta.health);
  if (health != Errc::ok) report.health = Error(health, std::move(reply.tail));
  co_return report;
}

}  // namespace cairn::client
