#include "erasure/service.h"

#include <algorithm>
#include <utility>

#include "base/reason.h"
#include "erasure/rebuild/page_repair.h"
#include "reactor/deadline.h"
#include "replica/small_or_data.h"

namespace cairn::erasure {
namespace {

// A client's read may wait for it.
constexpr Duration kPageRepairTimeout = seconds(5);
constexpr uint32_t kMostListedStripes = 65'536;

using Empty = srpc::Message<srpc::None>;

// On the request's shard.
std::vector<engine::DamagedChunk> damaged_at(const replica::GroupHost& host, const methods::FragmentRequest& request) {
  const engine::Shard* shard = shard_at(host, {.device = request.device, .shard = request.shard});
  return shard == nullptr ? std::vector<engine::DamagedChunk>() : shard->damaged(kMostListedStripes);
}

bool is_known_corrupt(const replica::GroupHost& host, const methods::FragmentRequest& request, engine::Extent range) {
  const auto is_in_range = [range](uint32_t page) {
    return page >= range.offset / engine::kPageBytes && page * engine::kPageBytes < range.end();
  };
  return std::ranges::any_of(damaged_at(host, request), [&](const engine::DamagedChunk& damaged) {
    return damaged.chunk == request.chunk && std::ranges::any_of(damaged.pages, is_in_range);
  });
}

Result<std::vector<engine::ChunkId>> stripes_in(const mem::BufChain& data) {
  if (data.size() % sizeof(engine::ChunkId) != 0)
    return Error(Errc::invalid_argument, "the list of stripes is truncated");
  std::vector<engine::ChunkId> stripes(data.size() / sizeof(engine::ChunkId));
  data.copy_metadata_to(std::as_writable_bytes(std::span(stripes)));
  return stripes;
}

Task<Result<Empty>> reply_with_ids(srpc::CallContext* context, std::vector<engine::ChunkId> ids) {
  const std::string_view bytes(reinterpret_cast<const char*>(ids.data()), ids.size() * sizeof(engine::ChunkId));
  Empty reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&context->pool, bytes, mem::Purpose::request, context->cancel));
  co_return reply;
}

bool is_of_client(const srpc::CallContext& context, const methods::FragmentRequest& request) {
  return request.use == Use::client && !context.background;
}

}  // namespace

Service::Service(const Context& context)
    : context_(context),
      repair_(context.host, context.stripes, context.registry),
      parity_scrub_(context.host, context.stripes, repair_, context.registry, context.alarms),
      rebuilder_(context.host, context.stripes.fragments(), repair_, parity_scrub_) {}

void Service::register_with(srpc::Server& server) {
  constexpr srpc::MethodOptions kNoData{.max_data = 0};
  server.register_method<methods::FragmentWrite>(*this, &Service::write, {.max_data = kFragmentBytes});
  server.register_method<methods::FragmentRead>(*this, &Service::read, kNoData);
  server.register_method<methods::FragmentDelete>(*this, &Service::remove, kNoData);
  server.register_method<methods::FragmentList>(*this, &Service::list, {.max_concurrent = 16, .max_data = 0});
  server.register_method<methods::CorruptChunks>(*this, &Service::list_corrupt, {.max_concurrent = 16, .max_data = 0});
  server.register_method<methods::FragmentProbe>(*this, &Service::probe, kNoData);
  server.register_method<methods::FragmentRepair>(*this, &Service::repair, kNoData);
  server.register_method<methods::FragmentDecode>(*this, &Service::decode_for_all, kNoData);
  server.register_method<methods::FragmentOffer>(*this, &Service::accept_offer, {.max_data = kFragmentBytes});
  server.register_method<methods::FragmentSign>(*this, &Service::list_signatures,
                                                {.max_data = methods::kMaxSignedStripes * sizeof(engine::ChunkId)});
  server.register_method<methods::FragmentNote>(*this, &Service::note, kNoData);
  server.register_method<methods::FragmentCheck>(*this, &Service::check,
                                                 {.max_data = MissingStripes::kMostNamed * sizeof(engine::ChunkId)});
}

Duration Service::stalled_for(const Id128& device) const {
  const auto& stalled = context_.host.fitness().stalled_devices;
  const auto found = stalled.find(device);
  return found == stalled.end() ? Duration{} : found->second;
}

Result<replica::Group*> Service::find(srpc::CallContext& context, const methods::FragmentRequest& request, Role role) {
  replica::GroupHost& host = context_.host;
  if (request.use > Use::repair || std::ranges::any_of(request.reserved, [](uint8_t byte) { return byte != 0; })) {
    return Error(Errc::invalid_argument, "a reserved field is not zero");
  }
  if (is_of_client(context, request)) host.client_load().count_request();
  const engine::GroupId id(request.group);
  const control::GroupEntry* entry = host.map().find_group(id);
  if (entry == nullptr || entry->epoch < request.epoch)
    return Error(Errc::unavailable, "this node has an older cluster map; try again");
  if (entry->epoch > request.epoch) {
    (void)context_.replicas.find(context, request.group);  // attaches the newer map
    return Error(Errc::stale_epoch, "the position has changed");
  }
  const control::ReplicaEntry place{.device = request.device, .shard = request.shard};
  if (!host.map().is_coded(id) || (role == Role::owner && place != entry->replicas.front())) {
    return Error(Errc::invalid_argument, "this place does not own a position in the group");
  }
  if (stalled_for(place.device) >= replica::kDeviceHungAfter) return Error(Errc::device_fenced, "the device hangs");
  replica::Group* group = host.own_at(id, place);
  if (group == nullptr) return Error(Errc::unavailable, "the position is not open yet");
  if (context.background) context.load = host.load_of(*group);
  return group;
}

Result<replica::Group*> Service::find_for_fragment(srpc::CallContext& context, const methods::FragmentRequest& request,
                                                   Role role) {
  TRY(replica::Group * group, find(context, request, role));
  if (context_.host.map().holds(group->id(), request.chunk)) return group;
  return Error(Errc::invalid_argument, "the fragment belongs to another group");
}

Service::Reply Service::write(srpc::CallContext& context, Request request) {
  const replica::ClientLoad::Timer timer(context_.host.client_load(), is_of_client(context, request.meta));
  CO_TRY(replica::Group * group, find_for_fragment(context, request.meta, Role::owner));
  // It would hold memory that the other devices need.
  if (stalled_for(request.meta.device) >= replica::kDeviceStalledAfter)
    co_return Error(Errc::unavailable, "the device stalls");
  if (repair_.was_deleted(request.meta.chunk)) co_return Error(Errc::not_found, "the stripe has been deleted");
  if (!group->chunk_stat(request.meta.chunk) || is_known_corrupt(context_.host, request.meta, {0, kFragmentBytes})) {
    Result<void> stored = co_await store_fragment(group, request.meta.chunk, std::move(request.data), context.cancel);
    // Not busy: the writer would go on without this fragment.
    if (stored.code() == Errc::no_space &&
        context_.replicas.should_wait_for_room(request.meta.group, request.meta.chunk))
      co_return Error(Errc::no_space, Reason::room_expected, std::string(methods::kRoomExpectedText));
    CO_TRY(std::move(stored));
  }
  // A rebuild lists this position as soon as it has the new epoch. What that list may lack is not acknowledged.
  CO_TRY(find(context, request.meta, Role::owner));
  co_return Empty();
}

Service::Reply Service::read(srpc::CallContext& context, Request request) {
  const replica::ClientLoad::Timer timer(context_.host.client_load(), is_of_client(context, request.meta));
  const methods::FragmentRequest& meta = request.meta;
  CO_TRY(replica::Group * group, find_for_fragment(context, meta, Role::any_holder));
  // Reading it would start its repair, which reads the caller's corrupt page, and so on without end.
  if (meta.use == Use::repair && is_known_corrupt(context_.host, meta, {meta.offset, meta.length}))
    co_return Error(Errc::corrupt, "the range is corrupt here too");
  // By reference the caller keeps what was read for as long as its own client takes.
  const auto purpose = context.by_reference && meta.use == Use::client ? mem::Purpose::client : mem::Purpose::request;
  const auto io_class = meta.use == Use::rebuild ? engine::IoClass::internal : engine::IoClass::client;
  Deadline own_token(context.loop, Time::never(), context.cancel);
  if (meta.use == Use::repair) for_repairs_.push_back(own_token.token());
  auto bytes = co_await group->chunk_read(meta.chunk, meta.offset, std::min<uint32_t>(meta.length, kFragmentBytes),
                                          own_token.token(), purpose, io_class);
  std::erase(for_repairs_, own_token.token());
  Empty reply;
  CO_TRY(reply.data, std::move(bytes));
  if (meta.use == Use::rebuild) reply.tail.push_back(static_cast<char>(context_.host.client_load().state()));
  co_return reply;
}

Service::Reply Service::remove(srpc::CallContext& context, Request request) {
  CO_TRY(replica::Group * group, find_for_fragment(context, request.meta, Role::any_holder));
  // The first delete goes into the journal in any case, behind a write that may be in flight.
  const bool is_repeat = repair_.was_deleted(request.meta.chunk) && stalled_for(request.meta.device) == Duration{};
  repair_.note_delete(request.meta.chunk);
  // A delete is repeated as long as any position is away, and must not cost the others a write each time.
  if (!is_repeat || (co_await group->read_stat(request.meta.chunk, context.cancel)).code() != Errc::not_found) {
    CO_TRY(group, find(context, request.meta, Role::any_holder));
    CO_TRY(co_await group->chunk_delete(request.meta.chunk, context.cancel));
  }
  CO_TRY(find(context, request.meta, Role::any_holder));
  co_return Empty();
}

Service::Reply Service::list(srpc::CallContext& context, Request request) {
  CO_TRY(replica::Group * group, find(context, request.meta, Role::any_holder));
  // A damaged shard lists nothing, which must not be taken for having nothing.
  if (const Result<void> health = group->status().health; health.code() == Errc::corrupt) co_return health.error();
  const uint32_t position = context_.host.map().groups[group->id().value].position;
  CO_TRY(auto ids,
         co_await group->chunk_list(control::fragment_of(request.meta.chunk, position),
                                    std::min<uint32_t>(request.meta.length, kMostListedStripes), context.cancel));
  for (engine::ChunkId& id : ids) id = control::fragment_of(id, 0);
  co_return co_await reply_with_ids(&context, std::move(ids));
}

Service::Reply Service::list_corrupt(srpc::CallContext& context, Request request) {
  std::vector<engine::ChunkId> ids;
  for (const engine::DamagedChunk& damaged : damaged_at(context_.host, request.meta)) ids.push_back(damaged.chunk);
  return reply_with_ids(&context, std::move(ids));
}

Service::Reply Service::probe(srpc::CallContext& context, Request request) {
  CO_TRY(const replica::Group* group, find(context, request.meta, Role::any_holder));
  if (const Result<void> health = group->status().health; !health && health.code() != Errc::no_space)
    co_return health.error();
  co_return Empty();
}

Service::Reply Service::repair(srpc::CallContext& context, Request request) {
  CO_TRY(find_for_fragment(context, request.meta, Role::owner));
  CO_TRY(co_await repair_.repair(request.meta.chunk, FragmentRepair::Pace::at_once, context.cancel));
  CO_TRY(find(context, request.meta, Role::owner));
  co_return Empty();
}

Service::Reply Service::decode_for_all(srpc::CallContext& context, Request request) {
  CO_TRY(find_for_fragment(context, request.meta, Role::owner));
  // After a failure the caller decodes by itself. An error would make it repeat the call.
  (void)co_await repair_.repair(request.meta.chunk, FragmentRepair::Pace::by_caller, context.cancel);
  co_return Empty();
}

Service::Reply Service::accept_offer(srpc::CallContext& context, Request request) {
  CO_TRY(find_for_fragment(context, request.meta, Role::owner));
  CO_TRY(co_await repair_.accept(request.meta.chunk, std::move(request.data), context.cancel));
  co_return Empty();
}

bool Service::signs(const engine::ChunkId& chunk) const {
  static_assert(kFragmentBytes <= engine::kMaxSignedUnits * engine::kUnitBytes);
  return static_cast<bool>(context_.host.map().code_of(control::pool_of(chunk)));
}

Service::Reply Service::list_signatures(srpc::CallContext& context, Request request) {
  CO_TRY(const replica::Group* group, find(context, request.meta, Role::owner));
  CO_TRY(auto fragments, stripes_in(request.data));
  request.data.clear();
  engine::Shard* shard = shard_at(context_.host, {.device = request.meta.device, .shard = request.meta.shard});
  if (shard == nullptr) co_return Error(Errc::unavailable, "the position is not open yet");
  if (shard->scrub_status().asked) co_return Empty();
  const uint32_t position = context_.host.map().groups[group->id().value].position;
  for (engine::ChunkId& id : fragments) id = control::fragment_of(id, position);
  const auto if_unsigned = request.meta.length == 0 ? engine::IfUnsigned::skip : engine::IfUnsigned::read;
  CO_TRY(const auto found, co_await shard->signatures(group->id(), std::move(fragments), if_unsigned, context.cancel));
  std::string bytes;
  for (const std::optional<engine::ChunkSignature>& signature : found) {
    const auto entry = signature ? methods::SignatureEntry{*signature, 1} : methods::SignatureEntry();
    bytes.append(reinterpret_cast<const char*>(&entry), sizeof entry);
  }
  Empty reply;
  CO_TRY(reply.data, co_await replica::metadata_chain(&context.pool, bytes, mem::Purpose::request, context.cancel));
  co_return reply;
}

Service::Reply Service::note(srpc::CallContext& context, Request request) {
  CO_TRY(const replica::Group* group, find_for_fragment(context, request.meta, Role::owner));
  rebuilder_.add_others(*group, control::fragment_of(request.meta.chunk, 0), request.meta.length);
  co_return Empty();
}

Service::Reply Service::check(srpc::CallContext& context, Request request) {
  CO_TRY(const replica::Group* group, find(context, request.meta, Role::owner));
  if (const Result<void> health = group->status().health; !health && health.code() != Errc::no_space)
    co_return health.error();
  CO_TRY(const auto stripes, stripes_in(request.data));
  const uint32_t doubt = request.meta.length;
  rebuilder_.add_own(*group, {.named = {stripes.begin(), stripes.end()},
                              .any_other = doubt != std::to_underlying(methods::Doubt::none),
                              .certain = !stripes.empty() || doubt == std::to_underlying(methods::Doubt::lacks_many)});
  co_return Empty();
}

Task<Result<mem::BufChain>> Service::fetch(engine::ChunkId chunk, uint32_t first_page, std::vector<uint32_t> crcs,
                                           CancelToken token) {
  const control::ErasureCode code = context_.host.map().code_of(control::pool_of(chunk));
  if (!code) co_return co_await context_.replica_repair.fetch(chunk, first_page, std::move(crcs), token);
  if (std::ranges::find(for_repairs_, token) != for_repairs_.end())
    co_return Error(Errc::unavailable, "another position needs a repair of the same range");
  FragmentClient& client = context_.stripes.fragments();
  Deadline until(client.loop(), client.loop().now() + kPageRepairTimeout, token);
  co_return co_await decode_pages(&context_.stripes, chunk, first_page, std::move(crcs), until.token());
}

}  // namespace cairn::erasure
