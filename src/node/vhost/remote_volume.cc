#include "node/vhost/remote_volume.h"

#include <fmt/format.h>

#include <utility>

#include "base/log.h"
#include "block/direct_scope.h"
#include "node/faults/lost_data.h"
#include "reactor/host_name.h"

namespace cairn::node {
namespace {

constexpr const char* kCatalogUnreadable = "can't read the volume catalog (see 'cairn health')";
constexpr uint16_t kDefaultSrpcPort = 7400;
constexpr RemoteCluster::MapRequest kVolumeMapRequest{
    .call = &RemoteCluster::call_method<block::methods::VolumesMap>, .poll_group = 0, .timeout = seconds(5)};

}  // namespace

RemoteVolume::RemoteVolume(const Context& context, const srpc::Credentials& keys, bool tls)
    : context_(context), cluster_(context, keys.keys, tls, kVolumeMapRequest), background_(context.reactor) {
  if (keys.client) cluster_.use_client_key(keys.client);
}

Task<Result<control::ClusterMap>> RemoteVolume::fetch_first_map(std::string node, CancelToken cancel) {
  CO_TRY(const Address seed, resolve_endpoint(node, kDefaultSrpcPort));
  co_return co_await cluster_.fetch_first_map(seed, cancel);
}

Task<Result<void>> RemoteVolume::connect(std::vector<std::string> nodes, CancelToken cancel) {
  std::string failures;
  for (const std::string& node : nodes) {
    Result<control::ClusterMap> map = co_await fetch_first_map(node, cancel);
    if (!map) {
      failures += fmt::format("the node at {}: {}; ", node, map.error().to_string());
      continue;
    }
    cluster_.start_client(*std::move(map));
    co_return Result<void>{};
  }
  co_return Error(Errc::unavailable,
                  failures + "check --key-file, and that --node is the SRPC address that 'cairn status' shows");
}

Task<Result<Id128>> RemoteVolume::find(std::string name, std::optional<Id128> in_use, CancelToken cancel) {
  const auto select = [this](const block::VolumeRecord& record) {
    found_ = {.id = record.id, .name = record.name, .bytes = record.bytes, .block_bytes = record.block_bytes};
    return record.id;
  };
  if (in_use) {
    auto last = co_await block::load_volume_record(cluster_.client(), *in_use, name, cancel);
    if (last && last->name != name) {
      LOG(warn,
          "serving '{}', which was renamed from '{}', since its guest may still run; to serve another volume of the "
          "old name, shut the guest down, stop this daemon and remove the socket's lock file",
          last->name, name);
    }
    if (last) co_return select(*last);
    if (last.code() != Errc::not_found) co_return std::move(last).error().with_context(kCatalogUnreadable);
  }
  const std::string key = block::VolumeRecord{.name = name}.key();
  auto stored = co_await cluster_.client().kv_get(cluster_.client().system_group(), key, {.cancel = cancel});
  if (stored.code() == Errc::permission_denied) co_return std::move(stored).error();
  if (!stored) co_return std::move(stored).error().with_context(kCatalogUnreadable);
  if (!*stored) {
    const char* cure = name.contains('@')
                           ? "to serve a snapshot, clone it with 'cairn volume create NAME --from VOLUME@SNAPSHOT'"
                           : "see 'cairn volume list'";
    co_return Error(Errc::not_found, fmt::format("there is no volume '{}'; {}", name, cure));
  }
  CO_TRY(const block::VolumeRecord record, block::VolumeRecord::decode(**stored));
  co_return select(record);
}

Task<Result<void>> RemoteVolume::open(block::DirectClient own, bool incoming, CancelToken cancel) {
  Reactor& reactor = context_.reactor;
  if (const srpc::ClientKey* key = cluster_.keys().client(); key != nullptr && own.read_only)
    own.identity = block::reader_identity(srpc::public_key_of(key->secret), own.identity);
  session_.emplace(
      block::DirectSession::Context{.loop = reactor,
                                    .registry = context_.registry,
                                    .metrics = cluster_.metrics(),
                                    .pool = context_.pool,
                                    .connectors = cluster_,
                                    .keys = &cluster_.keys(),
                                    .client = cluster_.client(),
                                    .fetch_map = [this](CancelToken token) { return cluster_.fetch_map(token); }},
      std::move(own));
  CO_TRY(co_await session_->open(found_, incoming, cancel));
  cluster_.watch_links();
  background_.spawn(&announce_lost_data, &reactor, &cluster_.client(), background_.token());
  co_return Result<void>{};
}

Task<void> RemoteVolume::close() {
  co_await background_.close();
  co_await cluster_.stop_watching();
  if (session_) {
    co_await session_->leave();
    co_await session_->close();
  }
  co_await cluster_.close();
}

}  // namespace cairn::node
