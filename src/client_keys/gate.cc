#include "client_keys/gate.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>
#include <span>
#include <utility>

#include "block/direct_scope.h"
#include "block/lease_service.h"
#include "cluster/links/link_watch.h"
#include "file/catalog.h"
#include "file/catalog_key.h"
#include "file/codec.h"
#include "kv/prefix_store.h"
#include "replica/kv_frames.h"
#include "replica/map_transfer.h"
#include "replica/read_index.h"
#include "replica/small_or_data.h"
#include "replica/tagged_methods.h"
#include "replica/write_check.h"

namespace cairn::client_keys {
namespace {

namespace storage = replica::methods;

template <typename... Methods>
bool is_call_of(const srpc::ClientCall& call) {
  return ((call.method == Methods::kId) || ...);
}

// None: the call is of another method, or too short. All methods have the first one's request.
template <typename Method, typename... Alike>
std::optional<srpc::Message<typename Method::Request>> request_of(const srpc::ClientCall& call) {
  static_assert((std::is_same_v<typename Method::Request, typename Alike::Request> && ...));
  if (!is_call_of<Method, Alike...>(call)) return std::nullopt;
  srpc::Message<typename Method::Request> request;
  if (!request.decode_metadata(std::as_bytes(std::span(call.metadata)))) return std::nullopt;
  return request;
}

// What replica::take_small_or_data() gives the handler.
std::string body_of(const srpc::ClientCall& call, const std::string& tail) {
  return call.data.empty() ? tail : replica::metadata_bytes(call.data);
}

struct ChunkUse {
  Id128 chunk;
  ChunkAccess access = ChunkAccess::write;
  std::optional<Id128> source{};
};

// A chunk's clone of itself is never made. It waits for earlier writes, whose layer may have ended since.
ChunkUse use_by_clone(Id128 source, Id128 chunk) {
  return source == chunk ? ChunkUse{chunk, ChunkAccess::wait} : ChunkUse{chunk, ChunkAccess::write, source};
}

std::optional<ChunkUse> chunk_use_of(const srpc::ClientCall& call) {
  if (const auto read = request_of<storage::ChunkRead, storage::ChunkReadIndex>(call))
    return ChunkUse{read->meta.chunk, ChunkAccess::read};
  if (const auto change = request_of<storage::ChunkChange>(call)) {
    using Kind = storage::ChunkChangeRequest::Kind;
    const auto& meta = change->meta;
    if (meta.kind == Kind::clone) return use_by_clone(meta.source, meta.chunk);
    return meta.kind == Kind::clone_range ? ChunkUse{meta.chunk, ChunkAccess::write, meta.source}
                                          : ChunkUse{meta.chunk};
  }
  if (const auto write = request_of<storage::ChunkWrite, storage::ChunkUpdate, storage::ChunkCompareAndWrite>(call))
    return ChunkUse{write->meta.chunk};
  if (const auto clear = request_of<storage::ChunkZero, storage::ChunkDiscard>(call))
    return ChunkUse{clear->meta.chunk};
  if (const auto removal = request_of<storage::ChunkDelete>(call)) return ChunkUse{removal->meta.chunk};
  if (const auto clone = request_of<storage::ChunkClone>(call))
    return use_by_clone(clone->meta.source, clone->meta.chunk);
  if (const auto clone = request_of<storage::ChunkCloneRange>(call))
    return ChunkUse{clone->meta.chunk, ChunkAccess::write, clone->meta.source};
  if (const auto read = request_of<storage::FollowerRead>(call))
    return ChunkUse{read->meta.read.chunk, ChunkAccess::read};
  if (const auto check = request_of<storage::WriteCheck>(call)) return ChunkUse{check->meta.chunk};
  return std::nullopt;
}

bool allows_for_mount(const KeyRecord& key, const srpc::ClientCall& call) {
  file::Request request;
  if (const auto plain = request_of<file::FileCall>(call))
    return file::decode_message(body_of(call, plain->tail), request) && allows_file_request(key, request);
  if (const auto leased = request_of<file::LeasedFileCall>(call))
    return file::decode_with_leases(body_of(call, leased->tail), request) && allows_file_request(key, request);
  file::LeaseRenewal renewal;
  const auto renew = request_of<file::RenewLeases>(call);
  return renew && file::decode(body_of(call, renew->tail), renewal) && has_file_system(key, renewal.file_system);
}

block::DirectScope scope_of(const KeyRecord& key) {
  block::DirectScope scope{.key = key.client, .read_only = key.read_only};
  for (const Resource& volume : key.volumes) scope.volumes.push_back(volume.id);
  return scope;
}

bool allows_batch(const KeyRecord& key, const storage::KvBatchRequest& meta, std::string_view frames) {
  const auto batch = replica::decode_batch_frames(frames, meta.conditions, meta.mutations);
  return meta.group == control::kSystemGroup.value && batch && scope_of(key).may_apply(*batch);
}

bool allows_for_hypervisor(const KeyRecord& key, const srpc::ClientCall& call, const control::ClusterMap& map) {
  namespace methods = block::methods;
  // These five name a session or a lease by a random id, which no key can read of a foreign one.
  if (is_call_of<methods::VolumesLease, methods::GatewayNext, methods::GatewayLeave>(call)) return true;
  if (const auto next = request_of<methods::VolumesNext>(call)) return next->meta.session.gateway == 0;
  if (const auto leave = request_of<methods::VolumesLeave>(call)) return leave->meta.gateway == 0;

  if (is_call_of<methods::GatewayJoin>(call)) return scope_of(key).may_join(body_of(call, ""));
  if (const auto join = request_of<methods::VolumesJoin>(call)) {
    return join->meta.survivor == 0 && map.find_node(join->meta.identity) == nullptr &&
           scope_of(key).may_join(body_of(call, ""));
  }
  if (const auto batch = request_of<storage::KvBatch>(call))
    return allows_batch(key, batch->meta, body_of(call, batch->tail));
  const auto change = request_of<storage::KvChange>(call);
  return change && allows_batch(key, change->meta, body_of(call, change->tail));
}

Error refusal_for(const KeyRecord& key) {
  std::string names;
  for (const Resource& one : key.volumes.empty() ? key.file_systems : key.volumes)
    names.append(names.empty() ? "" : ", ").append(one.name);
  return {Errc::permission_denied,
          fmt::format("client key '{}' does not allow this: it was created to {} only {} {}", key.name,
                      key.read_only ? "read" : "use", key.volumes.empty() ? "file system" : "volume", names)};
}

}  // namespace

Gate::Gate(const Context& context)
    : context_(context),
      client_(context.files.client()),
      keys_(context.files.loop(), context.wall_clock, client_, [this] { return review(); }),
      files_(context.files),
      volumes_(context.files.loop(), client_, context.announced_layer) {
  context.server.set_client_gate(this);
}

bool Gate::review() {
  files_.expire();
  volumes_.expire();
  return context_.server.review_clients() > 0;
}

Result<srpc::SharedKey> Gate::find(const srpc::PublicKey& client, Time since) {
  TRY(const KeyTable::Key key, keys_.find(client, since));
  return key->server;
}

Task<Result<void>> Gate::admit(const srpc::PublicKey& client, srpc::ClientCall& call, srpc::CallContext& context) {
  // An invalid key's calls wait like those without a connection, since the key may be resumed.
  const auto not_now = [](const Error& cause) {
    return Error(Errc::unavailable, "the client key's rights can't be confirmed: " + cause.to_string());
  };
  const Result<KeyTable::Key> key = co_await keys_.await(client, context.cancel);
  if (!key) co_return not_now(key.error());
  const Result<bool> allowed = co_await allows(**key, call, context);
  if (!allowed.has_value()) co_return not_now(allowed.error());
  // The lease may have ended meanwhile.
  if (const auto still = keys_.find(client, {}); !still) co_return not_now(still.error());
  if (*allowed) co_return Result<void>{};
  context_.refusals.add();
  co_return refusal_for(**key);
}

Task<Result<bool>> Gate::allows(const KeyRecord& key, srpc::ClientCall& call, srpc::CallContext& context) {
  const client::CallContext within{.deadline = context.deadline, .cancel = context.cancel};
  if (const std::optional<ChunkUse> use = chunk_use_of(call)) {
    if (key.read_only && use->access != ChunkAccess::read) co_return false;
    if (!control::VersionedChunk::is(use->chunk) || !control::VersionedChunk::is(use->source.value_or(use->chunk)))
      co_return false;
    // The right to write comes last, because it can end during a wait.
    if (use->source) {
      CO_TRY(const bool may_read, co_await allows_chunk(key, *use->source, ChunkAccess::read, within));
      if (!may_read) co_return false;
    }
    co_return co_await allows_chunk(key, use->chunk, use->access, within);
  }
  if (const auto get = request_of<storage::KvGet>(call)) {
    if (get->meta.group != control::kSystemGroup.value || get->tail.size() > storage::kMaxKeyBytes) co_return false;
    co_return co_await allows_record(key, get->tail, within);
  }
  if (is_call_of<storage::KvScan>(call)) co_return co_await answer_scan(key, call, context);
  if (allows_for_any_key(call)) co_return true;
  co_return key.volumes.empty() ? allows_for_mount(key, call) : allows_for_hypervisor(key, call, client_.map());
}

bool Gate::allows_for_any_key(const srpc::ClientCall& call) const {
  if (const auto probe = request_of<cluster::methods::Probe>(call)) return probe->meta.is_client != 0;
  // With an id of zero, it only finds the leader.
  if (const auto check = request_of<storage::LeaseCheck>(call)) return check->tail == std::string(sizeof(Id128), '\0');
  if (const auto renew = request_of<storage::LeaseRenew>(call))
    return renew->meta.what == context_.alarm_lease &&
           milliseconds(renew->meta.milliseconds.get()) <= context_.alarm_time;
  return is_call_of<storage::MapFetch, file::FetchMap, block::methods::VolumesMap, storage::GroupLeader,
                    storage::WriteOutcomeMethod>(call);
}

Task<Result<bool>> Gate::allows_chunk(const KeyRecord& key, Id128 chunk, ChunkAccess access,
                                      client::CallContext context) {
  return key.volumes.empty() ? files_.allows(key, chunk, access, context)
                             : volumes_.allows(key, chunk, access, context);
}

// A name may have passed to another file system or volume, so its id decides.
Task<Result<bool>> Gate::allows_record(const KeyRecord& key, std::string record, client::CallContext context) {
  for (const Resource& file_system : key.file_systems) {
    if (record != file::catalog_key(file_system.name)) continue;
    const auto found = co_await file::Catalog(context_.files).find(file_system.name, context);
    if (!found && found.code() != Errc::not_found) co_return found.error();
    co_return !found || found->id == file_system.id;
  }
  if (key.volumes.empty()) co_return false;
  if (!record.starts_with(block::VolumeRecord().key())) co_return scope_of(key).may_read(record);
  CO_TRY(const auto stored, co_await client_.kv_get(client_.system_group(), record, context));
  if (!stored) co_return false;
  CO_TRY(const auto volume, block::VolumeRecord::decode(*stored));
  co_return std::ranges::count(key.volumes, volume.id, &Resource::id) > 0;
}

Task<Result<bool>> Gate::answer_scan(const KeyRecord& key, srpc::ClientCall& call, srpc::CallContext& context) {
  const std::string prefix = block::VolumeRecord().key();
  const auto scan = request_of<storage::KvScan>(call);
  if (!scan || scan->tail != prefix + kv::prefix_end(prefix)) co_return false;
  CO_TRY(const auto records, co_await volumes_.records(key, {.cancel = context.cancel}));
  kv::ScanResult own;
  for (const block::VolumeRecord& record : records) own.items.push_back({record.key(), record.encode()});
  std::string items = replica::encode_items(own);
  srpc::Message<storage::KvItemsReply> reply;
  reply.meta.count = static_cast<uint32_t>(own.items.size());
  reply.meta.bytes = static_cast<uint32_t>(items.size());
  CO_TRY(co_await replica::put_small_or_data(&reply, &context.pool, std::move(items), mem::Purpose::request,
                                             context.cancel));
  call.metadata.resize(reply.metadata_bytes());
  reply.encode_metadata(std::as_writable_bytes(std::span(call.metadata)));
  call.data = std::move(reply.data);
  call.answered = true;
  co_return true;
}

}  // namespace cairn::client_keys
