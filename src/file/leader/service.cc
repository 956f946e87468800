#include "file/leader/service.h"

#include <utility>
#include <vector>

#include "client/client.h"
#include "client/losses.h"
#include "file/catalog.h"
#include "file/leader/keys.h"
#include "kv/prefix_store.h"
#include "replica/small_or_data.h"

namespace cairn::file {
namespace {

constexpr Duration kWatchInterval = seconds(10);

// With these, the holder of a client key could forge NFS handles, or end another client's session.
void remove_secrets(const Request& request, Reply& reply) {
  if (reply.config) reply.config->handle_key = {};
  const auto* locking = std::get_if<op::SetLock>(&request.operation);
  if (reply.conflict && (locking == nullptr || reply.conflict->session != locking->lock.session))
    reply.conflict->session = {};
}

// Also a request that has timed out may have.
bool may_have_created_snapshot(const Request& request, const Reply& reply) {
  return reply.status != Status::exists && is_any_of<op::CreateSnapshot, op::CreateLabeledSnapshot>(request.operation);
}

// How long the snapshots that exist now can still be written with a client key.
Duration time_until_snapshots_freeze(const ChunkGrants& grants, Id128 file_system, Time now) {
  constexpr Duration kStep = milliseconds(50);
  Time end = now;
  while (grants.may_change_snapshot(file_system, end)) end = end + kStep;
  return end - now;
}

}  // namespace

Service::Service(const Context& context)
    : groups_(context.groups),
      background_(context.loop),
      shared_{context.loop,
              context.wall_clock,
              context.host,
              context.client,
              background_,
              context.registry.counter("file_batches_total", "Batches of metadata changes of file systems"),
              context.registry.counter("file_recall_waits_total", "Operations that have waited for a recalled lease"),
              context.registry.counter("file_unstable_writes_total",
                                       "Writes that were acknowledged before their metadata was stored"),
              leases_,
              context.cache_budget},
      requests_(context.registry.counter("file_requests_total", "Requests to file systems that this reactor leads")) {}

void Service::register_with(srpc::Server& server) {
  srpc::MethodOptions options{.max_data = FileCall::kMaxBytes, .max_tail = replica::methods::kSmallBytes};
  server.register_method<FileCall>(*this, &Service::serve<FileCall>, options);
  server.register_method<LeasedFileCall>(*this, &Service::serve<LeasedFileCall>, options);
  options.max_concurrent = 4 * LeaseTable::kMaxHolders;
  server.register_method<RenewLeases>(*this, &Service::serve_renewal, options);
  server.register_method<FetchMap>(*this, &Service::fetch_map, {.max_concurrent = 16, .max_data = 0});
  server.register_method<CheckChunk>(*this, &Service::check_chunk, {.max_data = 0});
}

Task<void> Service::close() {
  background_.cancel();
  for (const auto& [id, space] : std::exchange(namespaces_, {}))
    space->fail(Error(Errc::closed, "the node is stopping"));
  co_await background_.join();
}

bool Service::leads(engine::GroupId group) const {
  const replica::Group* own = shared_.host.own(group);
  return own != nullptr && own->serves_here() && shared_.host.find(group).has_value();
}

std::shared_ptr<Namespace> Service::namespace_of(engine::GroupId group, Id128 id) {
  std::shared_ptr<Namespace>& space = namespaces_[id];
  if (space && space->predates_loss()) space->fail(Error(Errc::unavailable, "its group was recovered"));
  if (!space || space->has_failed()) space = std::make_shared<Namespace>(shared_, group, id, space.get());
  return space;
}

Result<std::shared_ptr<Namespace>> Service::namespace_to_serve(engine::GroupId group, Id128 id) {
  if (background_.token().cancelled()) return Error(Errc::unavailable, "the node is stopping");
  if (!leads(group)) return Error(Errc::unavailable, "this replica is not the group's leader");
  return namespace_of(group, id);
}

// Clients choose the id, so those that name nothing must not pile up.
void Service::forget_if_missing(const std::shared_ptr<Namespace>& space, Id128 id) {
  if (!space->exists() && space.use_count() == 2 && !space->has_failed()) namespaces_.erase(id);
}

Task<Result<void>> Service::execute(engine::GroupId group, const Request& request, Reply& reply, CancelToken cancel) {
  CO_TRY(const std::shared_ptr<Namespace> space, namespace_to_serve(group, request.file_system));
  requests_.add();
  if (!space->is_open()) CO_TRY(co_await space->open(cancel));
  Result<void> done = co_await space->execute(request, reply, cancel);
  forget_if_missing(space, request.file_system);
  if (may_have_created_snapshot(request, reply)) grants_.note_snapshot(request.file_system, shared_.loop.now());
  if (std::holds_alternative<op::AwaitSnapshot>(request.operation) && done && reply.ok()) {
    // The wait is here because a caller that asked again would also wait for each snapshot taken meanwhile.
    const Duration wait = time_until_snapshots_freeze(grants_, request.file_system, shared_.loop.now());
    if (wait.ns > 0 && !co_await shared_.loop.sleep(wait, cancel)) reply.status = Status::try_again;
  }
  co_return done;
}

Task<Result<LeaseRecalls>> Service::renew_leases(engine::GroupId group, const LeaseRenewal& renewal,
                                                 CancelToken cancel) {
  CO_TRY(const std::shared_ptr<Namespace> space, namespace_to_serve(group, renewal.file_system));
  // A renewal has little time, and must not cancel what other requests wait for.
  if (!space->is_open()) CO_TRY(co_await space->open(background_.token()));
  Result<LeaseRecalls> reply = co_await space->renew_leases(renewal, cancel);
  forget_if_missing(space, renewal.file_system);
  co_return reply;
}

template <typename Method>
Task<Result<srpc::Message<srpc::None>>> Service::serve(srpc::CallContext& context,
                                                       srpc::Message<typename Method::Request> message) {
  constexpr bool kLeased = std::is_same_v<Method, LeasedFileCall>;
  const Le32 number = message.meta.group;
  CO_TRY(groups_.find(context, number));
  Request request;
  if (const auto bytes = replica::take_small_or_data(message);
      !(kLeased ? decode_with_leases(bytes, request) : decode_message(bytes, request)))
    co_return Error(Errc::invalid_argument, "the file request is malformed, or from a newer release");
  const engine::GroupId group(number);
  if (shared_.client.group_of_key(request.file_system) != group)
    co_return Error(Errc::invalid_argument, "the file system belongs to another group");
  Reply reply;
  const Time arrived = shared_.loop.now();
  CO_TRY(groups_.hinted(number, co_await execute(group, request, reply, context.cancel)));
  if (context.has_client_key) {
    grants_.note(request, reply, arrived, shared_.loop.now());
    remove_secrets(request, reply);
  }
  std::string bytes = encode_message(reply);
  if (kLeased) bytes += encode(reply.leases);
  srpc::Message<srpc::None> response;
  CO_TRY(co_await replica::put_small_or_data(&response, &context.pool, std::move(bytes), mem::Purpose::request,
                                             context.cancel));
  co_return response;
}

Task<Result<srpc::Message<srpc::None>>> Service::serve_renewal(srpc::CallContext& context,
                                                               srpc::Message<RenewLeases::Request> message) {
  const Le32 number = message.meta.group;
  CO_TRY(groups_.find(context, number));
  const engine::GroupId group(number);
  LeaseRenewal renewal;
  if (!decode(replica::take_small_or_data(message), renewal) ||
      shared_.client.group_of_key(renewal.file_system) != group)
    co_return Error(Errc::invalid_argument, "the renewal is malformed, or for another group");
  CO_TRY(const LeaseRecalls reply, groups_.hinted(number, co_await renew_leases(group, renewal, context.cancel)));
  srpc::Message<srpc::None> response;
  CO_TRY(co_await replica::put_small_or_data(&response, &context.pool, encode(reply), mem::Purpose::internal,
                                             context.cancel));
  co_return response;
}

Task<Result<srpc::Message<srpc::None>>> Service::fetch_map(srpc::CallContext& context,
                                                           srpc::Message<srpc::None> /*message*/) {
  const std::string map = shared_.host.map_source().update_for(0);
  srpc::Message<srpc::None> response;
  CO_TRY(response.data, co_await replica::metadata_chain(&context.pool, map, mem::Purpose::request, context.cancel));
  co_return response;
}

Task<Result<srpc::Message<ChunkRights>>> Service::check_chunk(srpc::CallContext& context,
                                                              srpc::Message<CheckChunk::Request> message) {
  const CheckChunk::Request& asked = message.meta;
  CO_TRY(groups_.find(context, asked.group));
  if (!leads(engine::GroupId(asked.group)))
    CO_TRY(
        groups_.hinted(asked.group, Result<void>(Error(Errc::unavailable, "this replica is not the group's leader"))));
  co_return srpc::Message<ChunkRights>{grants_.rights(asked.file_system, asked.chunk, shared_.loop.now())};
}

Task<void> Service::watch_groups() {
  while (co_await shared_.loop.sleep(kWatchInterval, background_.token())) {
    grants_.expire(shared_.loop.now());
    tend_namespaces();
    // An error is met again by the next round, or by a request.
    std::vector<engine::GroupId> here;
    for (const replica::Group* group : shared_.host.groups()) here.push_back(group->id());
    for (const engine::GroupId group : here) {
      if (leads(group) && !shared_.host.map().is_coded(group)) (void)co_await open_all(group);
    }
  }
}

void Service::tend_namespaces() {
  for (const auto& [id, space] : namespaces_) {
    if (!space->store().leads()) space->fail(Error(Errc::unavailable, "another replica leads"));
    space->trim_if_idle();
  }
  std::erase_if(namespaces_, [](const auto& entry) { return entry.second->has_failed(); });
}

Task<void> Service::restore_name(std::shared_ptr<Namespace> space, Id128 id) {
  client::Client& client = shared_.client;
  const uint64_t loss = client::last_loss(client, client.system_group());
  if (space->named_after_loss == loss || space->name_if_used().empty()) co_return;
  // Briefly, because the system group must not hold up the other file systems.
  const client::CallContext context{.deadline = shared_.loop.now() + seconds(1), .cancel = background_.token()};
  if (co_await restore_catalog_entry(client, space->name_if_used(), id, context)) space->named_after_loss = loss;
}

Task<Result<std::optional<Id128>>> Service::first_file_system(engine::GroupId group, std::string from) {
  CO_TRY(replica::Group * own, shared_.host.find(group));
  const kv::ScanOptions range{
      .begin = std::move(from), .end = kv::prefix_end(keys::kFileSystems), .max_items = 1, .keys_only = true};
  CO_TRY(const auto first, co_await own->kv_scan(range, background_.token()));
  const size_t prefix_bytes = keys::prefix({}).size();
  if (first.items.empty() || first.items.front().key.size() < prefix_bytes) co_return std::optional<Id128>();
  co_return std::optional(keys::trailing_id(first.items.front().key.substr(0, prefix_bytes)));
}

Task<Result<void>> Service::open_all(engine::GroupId group) {
  const CancelToken cancel = background_.token();
  for (std::string from(keys::kFileSystems); !cancel.cancelled();) {
    CO_TRY(const std::optional<Id128> id, co_await first_file_system(group, from));
    if (!id || cancel.cancelled()) break;
    const std::shared_ptr<Namespace> space = namespace_of(group, *id);
    if (co_await space->open(cancel)) co_await restore_name(space, *id);
    from = kv::prefix_end(keys::prefix(*id));
  }
  co_return Result<void>{};
}

}  // namespace cairn::file
